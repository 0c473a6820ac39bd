// Applies the user's theme before anything is drawn; the default is the system's. This is a classic script, because a
// module would run only after the first paint.
{
  const chosen = localStorage.getItem('ayder.theme');
  if (chosen === 'light' || chosen === 'dark') document.documentElement.dataset.theme = chosen;
}

// What the server tells the console before anybody has signed in. In dev mode it fills in the token.

export const devToken = '';

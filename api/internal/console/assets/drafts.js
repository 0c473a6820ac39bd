// What the user has written in an editor. It outlasts other views and a reload, and goes with the tab or the sign-out.

export class Draft {
  constructor(editor) {
    this.place = `ayder.draft.${editor}`;
    this.value = JSON.parse(sessionStorage.getItem(this.place)); // {topic, text}, or null
  }

  set(value) {
    this.value = value;
    try {
      sessionStorage.setItem(this.place, JSON.stringify(value));
    } catch { // It is too long for the storage, and an older text must not come back in its place.
      sessionStorage.removeItem(this.place);
    }
  }
}

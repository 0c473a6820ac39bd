import { timerMsMax } from "./deadline.js";

/** Tells one waiter that something has changed. That one then looks at the state, so changes need no count. */
export class Waker {
  #check?: () => void;

  wake(): void {
    this.#check?.();
  }

  /** Returns true once `isReady` does, and false if a time of `performance.now()` passes first. */
  until(isReady: () => boolean, deadline = Infinity): Promise<boolean> {
    return new Promise((resolve) => {
      if (isReady()) return resolve(true);
      const end = (inTime: boolean) => {
        this.#check = undefined;
        clearTimeout(timer);
        resolve(inTime);
      };
      const leftMs = Math.max(0, deadline - performance.now());
      const timer = leftMs > timerMsMax ? undefined : setTimeout(end, leftMs, false);
      this.#check = () => {
        if (isReady()) end(true);
      };
    });
  }
}

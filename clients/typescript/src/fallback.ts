import { hasCode } from "./errors.js";

/** What an older server has refused is tried again after this time, since it may have been upgraded. */
const upgradeEveryMs = 60_000;

/** A time in which requests leave a parameter out. */
export class Fallback {
  #until = -Infinity;

  get isActive(): boolean {
    return performance.now() < this.#until;
  }

  begin(ms = upgradeEveryMs): void {
    this.#until = performance.now() + ms;
  }

  /** Tells whether an error may be the refusal of that parameter. The request is then worth making without it. */
  beginAfter(error: unknown): boolean {
    const isRefused = hasCode(error, "unknown_parameter") && !this.isActive;
    if (isRefused) this.begin();
    return isRefused;
  }
}

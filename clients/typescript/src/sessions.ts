import { hasCode, refusalIn } from "./errors.js";

const idleMax = 4096;
const base32 = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/** It keeps no random bytes for later, because a clone of this machine would have the same ones. */
function randomText(length: number): string {
  let text = "";
  for (const byte of crypto.getRandomValues(new Uint8Array(length))) text += base32[byte % base32.length];
  return text;
}

export class Session {
  readonly #name = randomText(13);
  #calls = 0;
  /** This is the key of its current call. */
  key = "";

  constructor() {
    this.next();
  }

  next(): this {
    // The random end keeps the server from taking a clone's call with this number for a retry.
    this.key = `${this.#name}.${++this.#calls}.${randomText(8)}`;
    return this;
  }
}

/**
 * Makes the idempotency keys of calls that have none. A session is a key's first part, used for one call after another.
 * The server remembers only a session's last call, so its memory grows with concurrent calls, and not with all calls.
 */
export class Sessions {
  readonly #idle: Session[] = [];

  /** Returns an idle session with its next key. */
  take(): Session {
    return this.#idle.pop()?.next() ?? new Session();
  }

  release(session: Session | undefined): void {
    if (session && this.#idle.length < idleMax) this.#idle.push(session);
  }

  /** Makes a call with the next key of an idle session. `send` must make all of the call's attempts. */
  async run<T>(send: (key: string) => Promise<T>): Promise<T> {
    try {
      return await this.#runIn(this.take(), send);
    } catch (error) {
      if (!hasCode(error, "uncertain")) throw error;
      // No attempt was stored, so somebody else uses the session, such as a clone of this machine.
      return this.#runIn(new Session(), send);
    }
  }

  async #runIn<T>(session: Session, send: (key: string) => Promise<T>): Promise<T> {
    let refused = false;
    try {
      return await send(session.key);
    } catch (error) {
      refused = hasCode(refusalIn(error), "uncertain");
      throw error;
    } finally {
      if (!refused) this.release(session);
    }
  }
}

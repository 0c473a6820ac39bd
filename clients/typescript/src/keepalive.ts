const tickMs = 3_600_000;

/**
 * Keeps Node running while a producer retries. It lets go once the outage has outlasted the retry time, if the program
 * has given up a wait and is in no other. Such a program knows of the failure, and may want to exit with a status.
 */
export class KeepAlive {
  #outage: "none" | "short" | "long" = "none";
  #waits = 0;
  #hasGivenUp = false;
  #timer?: ReturnType<typeof setInterval>;

  /** Is told of each failed attempt. */
  failing(isLong: boolean): void {
    this.#outage = isLong ? "long" : "short";
    this.#update();
  }

  /** Is told when the producer holds no more messages. */
  idle(): void {
    this.#outage = "none";
    this.#hasGivenUp = false;
    this.#update();
  }

  /** Wraps each wait of the program. */
  async during<T>(wait: Promise<T>): Promise<T> {
    this.#waits++;
    this.#update();
    try {
      return await wait;
    } catch (error) {
      this.#hasGivenUp = true;
      throw error;
    } finally {
      this.#waits--;
      this.#update();
    }
  }

  #update(): void {
    if (this.#outage === "short" || (this.#outage === "long" && (this.#waits > 0 || !this.#hasGivenUp))) {
      this.#timer ??= setInterval(() => {}, tickMs);
    } else {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }
}

import { sleep } from "./abort.js";
import { hasCode } from "./errors.js";
import { cleanupMs, pathOf, pollMs, type Transport } from "./transport.js";
import { type Int64, randomID, type StoredRecord, toBody, toRecord, type WireRecord } from "./values.js";

interface Assignment {
  generation: Int64;
  heartbeat_ms: number;
}

interface Place {
  topic: string;
  partition: number;
}

interface Page extends Assignment {
  messages: (WireRecord & Place)[];
  partitions: (Place & { next_offset: Int64; committed_offset: Int64 | null })[];
}

/** A member of a consumer group. */
export class Member {
  /** An id of its own makes a join safe to repeat. */
  readonly #id = randomID();
  /** These offsets are not committed yet. */
  readonly #handled = new Map<string, Place & { offset: bigint }>();
  /** Without one, it has to join. */
  #generation?: Int64;
  /** After this, the page's partitions may be another member's. */
  #ownerUntil = 0;

  constructor(
    readonly transport: Transport,
    readonly topics: string[],
    readonly group: string,
    readonly sessionMs: number,
  ) {}

  /** The group lives in its topics' cluster, whatever its name. */
  get #headers(): Record<string, string> {
    return { "Ayder-Topic": encodeURIComponent(this.topics[0] ?? "") };
  }

  async *records(signal?: AbortSignal): AsyncGenerator<StoredRecord, void> {
    try {
      for (;;) yield* this.#page(signal);
    } catch (error) {
      if (!signal?.aborted) throw error;
    } finally {
      // If this fails, the session runs out and the uncommitted messages come again.
      const limit = AbortSignal.timeout(cleanupMs);
      await this.#commit(limit).catch((error) => {
        console.warn("the last commit was not confirmed, so handled messages may come again:", error);
      });
      await this.#post("leave", limit).catch(() => {});
    }
  }

  async *#page(signal?: AbortSignal): AsyncGenerator<StoredRecord> {
    const heartbeats = new AbortController();
    try {
      const page = await this.#poll(signal);
      void this.#keepAlive(page.heartbeat_ms, heartbeats.signal);
      yield* this.#deliver(page, signal);
      await this.#commit(signal); // It needs heartbeats too, as when it waits for a rate limit.
    } catch (error) {
      if (!hasCode(error, "fenced", "unknown_member", "unknown_topic", "unknown_partition")) throw error;
      this.#generation = undefined;
      this.#handled.clear();
    } finally {
      heartbeats.abort();
    }
  }

  *#deliver(page: Page, signal?: AbortSignal): Generator<StoredRecord> {
    for (const wire of page.messages) {
      if (signal?.aborted || performance.now() > this.#ownerUntil) return;
      yield toRecord(wire.topic, wire);
      this.#advance(wire, BigInt(wire.offset) + 1n);
    }
    // A page can end beyond its last message, as in a compacted topic.
    for (const p of page.partitions) {
      if (BigInt(p.next_offset) > BigInt(p.committed_offset ?? 0)) this.#advance(p, BigInt(p.next_offset));
    }
  }

  #advance({ topic, partition }: Place, offset: bigint): void {
    this.#handled.set(`${topic}/${partition}`, { topic, partition, offset });
  }

  async #poll(signal?: AbortSignal): Promise<Page> {
    const terms = { topics: this.topics, session_ms: this.sessionMs };
    this.#generation ??= (await this.#post("join", signal, terms)).generation;
    this.#ownerUntil = performance.now() + this.sessionMs;
    const waitMs = Math.min(pollMs, Math.floor(this.sessionMs / 3));
    const query = { member: this.#id, generation: this.#generation, wait_ms: waitMs };
    const path = pathOf(["broker", "groups", this.group, "poll"], query);
    const page = await this.transport.do<Page>({ method: "GET", path, headers: this.#headers, waitMs, signal });
    this.#generation = page.generation;
    return page;
  }

  /** Heartbeats name no generation, so they release no partition whose message is still being handled. */
  async #keepAlive(everyMs: number, signal: AbortSignal): Promise<void> {
    while (await sleep(everyMs, signal)) {
      const sentAt = performance.now();
      // After a failure the page ends, and the next poll finds out what is wrong.
      const state = await this.#post("heartbeat", signal).catch(() => undefined);
      if (!signal.aborted) this.#ownerUntil = state?.generation === this.#generation ? sentAt + this.sessionMs : 0;
    }
  }

  async #commit(signal?: AbortSignal): Promise<void> {
    if (this.#handled.size === 0) return;
    const offsets = [...this.#handled.values()];
    await this.#post("commit", signal, { generation: BigInt(this.#generation ?? 0), offsets });
    this.#handled.clear();
  }

  async #post(verb: string, signal?: AbortSignal, fields?: object): Promise<Assignment> {
    const body = toBody({ member: this.#id, ...fields });
    const path = pathOf(["broker", "groups", this.group, verb]);
    return this.transport.do({ method: "POST", path, headers: this.#headers, body, signal });
  }
}

import { type Int64, type StoredRecord, toRecord, type WireRecord } from "./values.js";

export interface TopicPartition {
  topic: string;
  partition: number;
}

/** The offset of the next message, with the history of the page that it came from. */
interface Next {
  offset: bigint;
  history?: string;
}

export type Offset = TopicPartition & Next;

/** What a poll has brought. Its committed_offset is only a lower bound, because --commit-is last takes 1 off. */
export interface Messages {
  messages: (WireRecord & TopicPartition)[];
  partitions: (TopicPartition & { next_offset: Int64; committed_offset: Int64 | null; history?: string })[];
}

type Stage = "fetched" | "yielded" | "handled";

/** Each is the offset after the last message that has got so far. */
type PartitionOffsets = TopicPartition & Record<Stage, Next> & { committed: bigint };

export function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/** Knows how far a member's messages have got, from fetched to committed. It does no I/O. */
export class Progress {
  readonly #partitions = new Map<string, PartitionOffsets>();
  /** These are fetched and not yielded yet. The next is the last. */
  #held: { record: StoredRecord; next: Next; offsets: PartitionOffsets }[] = [];
  /** Here more may be yielded than is handled. */
  readonly #unhandled = new Set<PartitionOffsets>();

  get held(): number {
    return this.#held.length;
  }

  /** With `allGaps`, it also passes the gaps of partitions from which it has had no message. */
  add(page: Messages, allGaps: boolean): void {
    const histories = new Map(page.partitions.map((p) => [nameOf(p), p.history]));
    const added = page.messages.map((wire) => {
      const record = toRecord(wire.topic, wire, histories.get(nameOf(wire)));
      const offsets = this.#offsetsOf(record);
      offsets.fetched = { offset: record.offset + 1n, history: record.history };
      return { record, next: offsets.fetched, offsets };
    });
    this.#held = added.reverse().concat(this.#held);
    // A page can end beyond its last message, as in a compacted topic.
    for (const p of page.partitions) {
      let offsets = this.#partitions.get(nameOf(p));
      if (allGaps) offsets ??= this.#offsetsOf({ ...p, offset: BigInt(p.committed_offset ?? 0) });
      const end = { offset: BigInt(p.next_offset), history: p.history };
      if (offsets && end.offset > offsets.fetched.offset) offsets.fetched = end;
    }
    this.#skipGaps();
  }

  /** The gaps at the end of a page count as yielded once all its records are. */
  #skipGaps(): void {
    if (this.#held.length > 0) return;
    for (const offsets of this.#partitions.values()) {
      offsets.yielded = offsets.fetched;
      this.#unhandled.add(offsets);
    }
  }

  #offsetsOf({ topic, partition, offset }: Offset): PartitionOffsets {
    const name = nameOf({ topic, partition });
    let offsets = this.#partitions.get(name);
    if (!offsets || offset < offsets.committed) {
      const first = { offset };
      offsets = { topic, partition, fetched: first, yielded: first, handled: first, committed: offset };
      this.#partitions.set(name, offsets);
    }
    return offsets;
  }

  /** Removes the records that are to be yielded next. */
  take(count: number): StoredRecord[] {
    const taken = this.#held.splice(-count).reverse();
    for (const { next, offsets } of taken) {
      offsets.yielded = next;
      this.#unhandled.add(offsets);
    }
    this.#skipGaps();
    return taken.map(({ record }) => record);
  }

  /** Notes that the caller has asked for more. */
  handled(): void {
    for (const offsets of this.#unhandled) offsets.handled = offsets.yielded;
    this.#unhandled.clear();
  }

  /** Returns the offsets of a stage that are not committed. */
  uncommitted(stage: Stage): Offset[] {
    const ahead = [...this.#partitions.values()].filter((offsets) => offsets[stage].offset > offsets.committed);
    return ahead.map((offsets) => ({ topic: offsets.topic, partition: offsets.partition, ...offsets[stage] }));
  }

  committed(commits: Offset[]): void {
    for (const at of commits) {
      const offsets = this.#partitions.get(nameOf(at));
      if (offsets && at.offset > offsets.committed) offsets.committed = at.offset;
    }
  }

  /** Drops the records that are held, so that they are fetched again. */
  rewind(): void {
    this.#held = [];
    for (const offsets of this.#partitions.values()) offsets.fetched = offsets.yielded;
  }

  /** Forgets the partitions in which all is committed. Their names may come to mean another topic's. */
  prune(): void {
    for (const [name, offsets] of this.#partitions) {
      if (offsets.fetched.offset <= offsets.committed) this.#partitions.delete(name);
    }
  }

  /** Forgets some partitions or all, and names the yielded messages that will therefore come again. */
  forget(partitions: TopicPartition[] = [...this.#partitions.values()]): string[] {
    const repeated: string[] = [];
    if (partitions.length > 0) this.rewind();
    for (const name of partitions.map(nameOf)) {
      const offsets = this.#partitions.get(name);
      if (!offsets) continue;
      if (offsets.yielded.offset > offsets.committed) repeated.push(`${name} from offset ${offsets.committed}`);
      this.#partitions.delete(name);
      this.#unhandled.delete(offsets);
    }
    return repeated;
  }
}

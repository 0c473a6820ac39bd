import { type Int64, type StoredRecord, toRecord, type WireRecord } from "./values.js";

export interface Place {
  topic: string;
  partition: number;
}

export interface Offset extends Place {
  offset: bigint;
}

/** What a poll has brought. Its committed_offset is only a lower bound, because --commit-is last takes 1 off. */
export interface Messages {
  messages: (WireRecord & Place)[];
  partitions: (Place & { next_offset: Int64; committed_offset: Int64 | null })[];
}

type Stage = "fetched" | "yielded" | "handled";

/** Each is the offset after the last message that has got so far. */
type Marks = Place & Record<Stage | "committed", bigint>;

export function nameOf({ topic, partition }: Place): string {
  return `${topic}/${partition}`;
}

/** Knows how far a member's messages have got, from fetched to committed. It does no I/O. */
export class Progress {
  readonly #marks = new Map<string, Marks>();
  /** These are fetched and not yielded yet. The next is the last. */
  #held: { record: StoredRecord; marks: Marks }[] = [];
  /** Here more may be yielded than is handled. */
  readonly #inHand = new Set<Marks>();

  get held(): number {
    return this.#held.length;
  }

  /** With `allGaps`, it also passes the gaps of partitions from which it has had no message. */
  add(page: Messages, allGaps: boolean): void {
    const added = page.messages.map((wire) => {
      const record = toRecord(wire.topic, wire);
      const marks = this.#marksOf(record);
      marks.fetched = record.offset + 1n;
      return { record, marks };
    });
    this.#held = added.reverse().concat(this.#held);
    // A page can end beyond its last message, as in a compacted topic.
    for (const p of page.partitions) {
      let marks = this.#marks.get(nameOf(p));
      if (allGaps) marks ??= this.#marksOf({ ...p, offset: BigInt(p.committed_offset ?? 0) });
      if (marks && BigInt(p.next_offset) > marks.fetched) marks.fetched = BigInt(p.next_offset);
    }
    this.#passGaps();
  }

  /** The gaps at the end of a page count as yielded once all its records are. */
  #passGaps(): void {
    if (this.#held.length > 0) return;
    for (const marks of this.#marks.values()) {
      marks.yielded = marks.fetched;
      this.#inHand.add(marks);
    }
  }

  #marksOf({ topic, partition, offset }: Offset): Marks {
    const name = nameOf({ topic, partition });
    let marks = this.#marks.get(name);
    if (!marks || offset < marks.committed) {
      marks = { topic, partition, fetched: offset, yielded: offset, handled: offset, committed: offset };
      this.#marks.set(name, marks);
    }
    return marks;
  }

  /** Removes the records that are to be yielded next. */
  take(count: number): StoredRecord[] {
    const taken = this.#held.splice(-count).reverse();
    for (const { record, marks } of taken) {
      marks.yielded = record.offset + 1n;
      this.#inHand.add(marks);
    }
    this.#passGaps();
    return taken.map(({ record }) => record);
  }

  /** Notes that the caller has asked for more. */
  handled(): void {
    for (const marks of this.#inHand) marks.handled = marks.yielded;
    this.#inHand.clear();
  }

  /** Returns the offsets of a stage that are not committed. */
  uncommitted(stage: Stage): Offset[] {
    const ahead = [...this.#marks.values()].filter((marks) => marks[stage] > marks.committed);
    return ahead.map((marks) => ({ topic: marks.topic, partition: marks.partition, offset: marks[stage] }));
  }

  committed(offsets: Offset[]): void {
    for (const at of offsets) {
      const marks = this.#marks.get(nameOf(at));
      if (marks && at.offset > marks.committed) marks.committed = at.offset;
    }
  }

  /** Drops the records that are held, so that they are fetched again. */
  rewind(): void {
    this.#held = [];
    for (const marks of this.#marks.values()) marks.fetched = marks.yielded;
  }

  /** Forgets the partitions in which all is committed. Their names may come to mean another topic's. */
  prune(): void {
    for (const [name, marks] of this.#marks) if (marks.fetched <= marks.committed) this.#marks.delete(name);
  }

  /** Forgets some partitions or all, and names the yielded messages that will therefore come again. */
  forget(places: Place[] = [...this.#marks.values()]): string[] {
    const repeated: string[] = [];
    if (places.length > 0) this.rewind();
    for (const name of places.map(nameOf)) {
      const marks = this.#marks.get(name);
      if (!marks) continue;
      if (marks.yielded > marks.committed) repeated.push(`${name} from offset ${marks.committed}`);
      this.#marks.delete(name);
      this.#inHand.delete(marks);
    }
    return repeated;
  }
}

import type { StoredRecord } from "./values.js";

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

/** One partition's part of a page. */
export interface Run {
  /** It ends here, which can be beyond its last message, as in a compacted topic. */
  readonly next: Offset;
  /** This is only a lower bound of the group's offset, because --commit-is last takes 1 off. */
  readonly committed: bigint;
  /** The offset of its first message, or else of its end. */
  readonly first: bigint;
  readonly count: number;
  /** Returns the next of its records. */
  read(): StoredRecord;
}

export type Stage = "fetched" | "yielded" | "handled";

/** Each is the offset after the last message that has got so far. */
type PartitionOffsets = TopicPartition & Record<Stage, Next> & { committed: bigint; isUnhandled: boolean };

interface HeldRun {
  run: Run;
  left: number;
  offsets: PartitionOffsets;
}

export function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/** Knows how far a member's messages have got, from fetched to committed. It does no I/O. */
export class Progress {
  /** So many records are fetched and not yielded yet. */
  held = 0;
  /** These have those records. The first has at least one. */
  #runs: HeldRun[] = [];
  readonly #partitions = new Map<string, PartitionOffsets>();
  /** Here more may be fetched than is committed, so a commit need not look at any other. */
  readonly #uncommitted = new Set<PartitionOffsets>();
  /** Here more may be yielded than is handled. */
  readonly #unhandled: PartitionOffsets[] = [];

  /** With `allGaps`, it also passes the gaps of partitions from which it has had no message. */
  add(runs: Run[], allGaps: boolean): void {
    for (const run of runs) {
      let offsets = this.#partitions.get(nameOf(run.next));
      if (run.count > 0 && (!offsets || run.first < offsets.committed)) offsets = this.#begin(run.next, run.first);
      if (allGaps) offsets ??= this.#begin(run.next, run.committed);
      if (!offsets || (run.count === 0 && run.next.offset <= offsets.fetched.offset)) continue;
      offsets.fetched = run.next;
      this.#uncommitted.add(offsets);
      this.#runs.push({ run, left: run.count, offsets });
      this.held += run.count;
    }
    this.#passFinishedRuns();
  }

  #begin({ topic, partition }: TopicPartition, offset: bigint): PartitionOffsets {
    const first = { offset };
    const stages = { fetched: first, yielded: first, handled: first, committed: offset };
    const offsets = { topic, partition, ...stages, isUnhandled: false };
    this.#remove(nameOf(offsets));
    this.#partitions.set(nameOf(offsets), offsets);
    return offsets;
  }

  #remove(name: string): void {
    const offsets = this.#partitions.get(name);
    if (offsets) this.#uncommitted.delete(offsets);
    this.#partitions.delete(name);
  }

  /** The gap at the end of a run counts as yielded once all its records are. */
  #passFinishedRuns(): void {
    while (this.#runs[0]?.left === 0) {
      const { run, offsets } = this.#runs.shift() as HeldRun;
      if (run.next.offset > offsets.yielded.offset) this.#noteYielded(offsets, run.next);
    }
  }

  #noteYielded(offsets: PartitionOffsets, next: Next): void {
    offsets.yielded = next;
    if (!offsets.isUnhandled) this.#unhandled.push(offsets);
    offsets.isUnhandled = true;
  }

  /** Removes the record that is to be yielded next. One must be held. */
  take(): StoredRecord {
    const first = this.#runs[0] as HeldRun;
    const record = first.run.read();
    this.#noteYielded(first.offsets, { offset: record.offset + 1n, history: record.history });
    this.held--;
    if (--first.left === 0) this.#passFinishedRuns();
    return record;
  }

  /** Notes that the caller has asked for more, and tells whether anything was yielded since the last time. */
  handled(): boolean {
    const some = this.#unhandled.length > 0;
    for (let offsets = this.#unhandled.pop(); offsets; offsets = this.#unhandled.pop()) {
      offsets.handled = offsets.yielded;
      offsets.isUnhandled = false;
    }
    return some;
  }

  yieldedIn(place: TopicPartition): bigint {
    return this.#partitions.get(nameOf(place))?.yielded.offset ?? 0n;
  }

  /** Returns the offsets of a stage that are not committed. */
  uncommitted(stage: Stage): Offset[] {
    const ahead: Offset[] = [];
    for (const offsets of this.#uncommitted) {
      const { offset, history } = offsets[stage];
      if (offset > offsets.committed)
        ahead.push({ topic: offsets.topic, partition: offsets.partition, offset, history });
    }
    return ahead;
  }

  committed(commits: Offset[]): void {
    for (const at of commits) {
      const offsets = this.#partitions.get(nameOf(at));
      if (!offsets || at.offset <= offsets.committed) continue;
      offsets.committed = at.offset;
      if (at.offset >= offsets.fetched.offset) this.#uncommitted.delete(offsets);
    }
  }

  /** Drops the records that are held, so that they are fetched again. */
  rewind(): void {
    for (const { offsets } of this.#runs) offsets.fetched = offsets.yielded;
    this.#runs = [];
    this.held = 0;
  }

  /** Forgets the partitions in which all is committed. Their names may come to mean another topic's. */
  prune(): void {
    for (const [name, offsets] of this.#partitions) {
      if (offsets.fetched.offset <= offsets.committed) this.#remove(name);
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
      this.#remove(name);
    }
    return repeated;
  }
}

export interface TopicPartition {
  topic: string;
  partition: number;
}

/** An offset, with the history of the page that it came from. */
interface HistoryOffset {
  offset: bigint;
  history?: string;
}

export type Offset = TopicPartition & HistoryOffset;

export type Stage = "read" | "yielded" | "done";

export function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/** Has the offset of the next message at each stage. */
export class PartitionProgress implements TopicPartition, Record<Stage, HistoryOffset> {
  read: HistoryOffset = { offset: 0n };
  yielded = this.read;
  done = this.read;
  isOpen = false;
  isPending = false;
  /** Only manual progress has any. They begin with the oldest that is not done. */
  readonly unfinished: (HistoryOffset & { isDone: boolean })[] = [];
  /** The program has accepted the records below, so a hand-over waits for them. */
  awaited = 0n;

  constructor(
    readonly topic: string,
    readonly partition: number,
    public committed: bigint,
  ) {}

  get isAwaited(): boolean {
    return (this.unfinished[0]?.offset ?? this.awaited) < this.awaited;
  }

  findUnfinished(offset: bigint): (typeof this.unfinished)[number] | undefined {
    for (let low = 0, high = this.unfinished.length; low < high;) {
      const middle = (low + high) >>> 1;
      const record = this.unfinished[middle];
      if (!record || record.offset === offset) return record;
      if (record.offset < offset) low = middle + 1;
      else high = middle;
    }
    return undefined;
  }
}

/** Knows how far a loop has come in each partition. It does no I/O. */
export class Progress {
  readonly #partitions = new Map<string, PartitionProgress>();
  /** The last record was read in this one. To look it up for each would take longer than all the rest. */
  #last?: PartitionProgress;
  /** These have records that are read, and with which the loop's body has not returned yet. */
  readonly #open: PartitionProgress[] = [];
  /** These are all that are read beyond their commit, so a commit need not look at any other. */
  readonly #pending = new Set<PartitionProgress>();
  /** This counts those of all partitions together. */
  #unfinished = 0;

  /** If it is manual, only `markDone` finishes a record. */
  constructor(readonly isManual: boolean) {}

  find(place: TopicPartition): PartitionProgress | undefined {
    return this.#partitions.get(nameOf(place));
  }

  /** A partition that is new has nothing to commit below `first`. */
  #in(place: TopicPartition, first: bigint): PartitionProgress {
    const at = this.find(place) ?? new PartitionProgress(place.topic, place.partition, first);
    this.#partitions.set(nameOf(place), at);
    return at;
  }

  /** Notes a record that is about to be yielded, alone or in a batch. */
  read(record: Offset): void {
    const { offset, history } = record;
    let at = this.#last;
    if (at?.partition !== record.partition || at.topic !== record.topic) at = this.#last = this.#in(record, offset);
    at.read = { offset: offset + 1n, history };
    if (!at.isOpen) this.#open.push(at);
    at.isOpen = true;
    this.#enlist(at);
    if (!this.isManual) return;
    at.unfinished.push({ offset, history, isDone: false });
    this.#unfinished++;
  }

  /** Notes that the program gets all that is read. */
  yield(): void {
    for (const at of this.#open) at.yielded = at.read;
  }

  /** Notes that the loop's body has returned, and asks for more. */
  accept(): void {
    for (let at = this.#open.pop(); at; at = this.#open.pop()) {
      at.isOpen = false;
      at.awaited = at.read.offset;
      this.#catchUp(at);
    }
  }

  /** Counts the deleted messages up to `next` as read. They are done with the record before them. */
  skip(next: Offset, committed: bigint): void {
    const at = this.#in(next, committed);
    at.read = next;
    this.#enlist(at);
    if (at.isOpen) return;
    at.yielded = next;
    this.#catchUp(at);
  }

  #catchUp(at: PartitionProgress): void {
    if (at.unfinished.length === 0) at.done = at.read;
  }

  #enlist(at: PartitionProgress): void {
    if (!at.isPending) this.#pending.add(at);
    at.isPending = true;
  }

  /** It ignores a record that is not unfinished, such as one from before a restore. */
  markDone(record: Offset): void {
    const at = this.find(record);
    const found = at?.findUnfinished(record.offset);
    if (!at || !found || found.history !== record.history) return;
    found.isDone = true;
    for (let oldest = at.unfinished[0]; oldest?.isDone; oldest = at.unfinished[0]) {
      at.done = { offset: oldest.offset + 1n, history: oldest.history };
      at.unfinished.shift();
      this.#unfinished--;
    }
    this.#catchUp(at);
  }

  /** Tells whether so many more records stay within a bound. With none unfinished, any number does. */
  hasRoom(records: number, bound: number): boolean {
    return this.#unfinished === 0 || this.#unfinished + records <= bound;
  }

  /** Returns the offsets of a stage that are not committed. */
  beyondCommit(stage: Stage): Offset[] {
    const list: Offset[] = [];
    for (const at of this.#pending) {
      const { offset, history } = at[stage];
      if (offset > at.committed) list.push({ topic: at.topic, partition: at.partition, offset, history });
      at.isPending = at.read.offset > at.committed;
      if (!at.isPending) this.#pending.delete(at);
    }
    return list;
  }

  noteCommit(place: TopicPartition, offset: bigint): void {
    const at = this.find(place);
    if (at && offset > at.committed) at.committed = offset;
  }

  /** Drops the partitions that match, and returns those in which more was yielded than committed. */
  forget(matches: (at: PartitionProgress) => boolean): PartitionProgress[] {
    const forgotten = [...this.#partitions.values()].filter(matches);
    for (const at of forgotten) {
      this.#unfinished -= at.unfinished.length;
      this.#partitions.delete(nameOf(at));
      this.#pending.delete(at);
    }
    this.#last = undefined;
    return forgotten.filter((at) => at.yielded.offset > at.committed);
  }
}

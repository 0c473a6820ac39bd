import type { Limits } from "./deadline.js";
import { explainOldServer, hasCode, ServerError } from "./errors.js";
import type { Page } from "./page.js";
import { nameOf, type Offset, type Progress, type TopicPartition } from "./progress.js";
import { pathOf, type Transport } from "./transport.js";
import { type Int64, serialisable } from "./values.js";

/** Tells a reader that it does not go on where it was in a partition. */
export interface Reset {
  topic: string;
  partition: number;
  /**
   * - "restored": the log went back to `to`, and other messages get the offsets from there on.
   * - "recreated": the position is of another topic, or of a restore that was undone. `to` is the earliest offset.
   * - "deleted", "repaired": retention or a deletion, or a repair, took the messages from `from` up to `to`.
   * - "rewound": the group's offset went back, and the log is not known to have changed.
   */
  reason: "restored" | "recreated" | "deleted" | "repaired" | "rewound";
  /** The reader was at this offset. */
  from: bigint;
  /** It goes on at this one. After "restored" or "recreated", a member goes on at its group's offset instead. */
  to: bigint;
}

export interface ResetOptions {
  /** Is called, and awaited, before the records that follow a reset. If it throws, the loop ends with that error. */
  onReset?: (reset: Reset) => unknown;
}

/** A page, an event or a refusal. */
export interface WireResets {
  resets?: (Omit<Reset, "from" | "to"> & { from: Int64; to: Int64 })[];
}

const causes: Record<Reset["reason"], string> = {
  restored: "the log was restored to an earlier state",
  recreated: "the topic was made anew, or a second restore has undone the first",
  deleted: "unread messages were deleted",
  repaired: "unread messages were lost in a repair",
  rewound: "the group's offset has gone back",
};

export function resetsIn({ resets }: WireResets): Reset[] {
  return (resets ?? []).map((r) => serialisable({ ...r, from: BigInt(r.from), to: BigInt(r.to) }));
}

function resetsOf(error: unknown): Reset[] {
  return error instanceof ServerError ? resetsIn(error.details) : [];
}

export async function tell(transport: Transport, reader: string, reset: Reset, options: ResetOptions): Promise<void> {
  const { reason, from, to } = reset;
  const effect =
    reason === "restored" || reason === "recreated"
      ? `offsets from ${to} on may now have other messages; the reader was at ${from}`
      : `reading goes on at offset ${to} instead of ${from}`;
  transport.warn(`${reader}: ${nameOf(reset)}: ${causes[reason] ?? reason}, so ${effect}`);
  await options.onReset?.(reset);
}

export async function checkOffset(transport: Transport, at: Offset, limits: Limits): Promise<Reset | undefined> {
  const { topic, partition, offset, history } = at;
  if (!history) return undefined;
  const query = { offset, history, limit: 1, consistency: "leader" };
  const path = pathOf(["broker", "consume", topic, "ayder-client", String(partition)], query);
  try {
    await transport.do({ method: "GET", path, ...limits });
  } catch (error) {
    if (hasCode(error, "diverged")) return resetsOf(error)[0];
    if (!hasCode(error, "offset_gone")) throw explainOldServer(error);
  }
  return undefined;
}

interface PartitionState {
  /** This is the group's highest offset that the member knows of. */
  committed?: Offset;
  /** The last page has ended here. */
  read?: Offset;
  /** The member has joined since that page. */
  rejoined?: boolean;
  /** Losses up to here are reported. */
  skippedTo: bigint;
  /** That is reported, and no page has come since. */
  wentBack: boolean;
}

/** Reports each reset of a member's partitions once, also across joins. */
export class Resets {
  readonly #partitions = new Map<string, PartitionState>();

  constructor(
    readonly transport: Transport,
    readonly group: string,
    readonly options: ResetOptions,
  ) {}

  #stateOf(place: TopicPartition): PartitionState {
    const state = this.#partitions.get(nameOf(place)) ?? { skippedTo: 0n, wentBack: false };
    this.#partitions.set(nameOf(place), state);
    return state;
  }

  /** Tells whether a page has had a partition of that name. */
  knows(place: TopicPartition): boolean {
    return this.#partitions.has(nameOf(place));
  }

  noteCommit(at: Offset): void {
    const state = this.#stateOf(at);
    if (at.offset > (state.committed?.offset ?? 0n)) state.committed = at;
  }

  /** The server repeats a loss until the group has committed beyond it. */
  async #report(resets: Reset[]): Promise<void> {
    for (const reset of resets) {
      const state = this.#stateOf(reset);
      if (reset.reason === "deleted" || reset.reason === "repaired") {
        if (reset.to <= state.skippedTo) continue;
        if (reset.from < state.skippedTo) reset.from = state.skippedTo;
        state.skippedTo = reset.to;
      } else {
        if (state.wentBack) continue;
        Object.assign(state, { committed: undefined, read: undefined, skippedTo: 0n, wentBack: true });
      }
      await tell(this.transport, `a member of ${this.group}`, reset, this.options);
    }
  }

  /** Reports the resets of a refusal. If that is of a commit, the loop may have gone on since it was sent. */
  async reportIn(refusal: unknown, progress: Progress): Promise<void> {
    const resets = resetsOf(refusal);
    for (const reset of resets) {
      const yielded = progress.find(reset)?.yielded.offset ?? 0n;
      if ((reset.reason === "restored" || reset.reason === "recreated") && yielded > reset.from) reset.from = yielded;
    }
    await this.#report(resets);
  }

  noteJoin(): void {
    for (const state of this.#partitions.values()) state.rejoined = true;
  }

  /** Reports the resets that a page names or shows. Progress beyond its beginning is forgotten. */
  async reportPage(page: Page, progress: Progress, signal: AbortSignal): Promise<void> {
    if (!page.continues) {
      const firsts = new Map(page.runs.map(({ next, first }) => [nameOf(next), first]));
      progress.forget((at) => {
        const first = firsts.get(nameOf(at)) ?? Infinity;
        return first < at.committed || first < at.read.offset;
      });
    }
    for (const { next, first, committed, isAdded } of page.runs) {
      const state = this.#stateOf(next);
      // A series never goes back, and it may well be behind an offset that the program has committed by itself.
      if (!page.continues || isAdded) await this.#checkBeginning(state, first, signal);
      Object.assign(state, { read: next, rejoined: false, wentBack: false });
      this.noteCommit({ ...next, offset: committed });
    }
    await this.#report(resetsIn(page));
  }

  /**
   * Reports a page that begins below the group's offset, or below a lost offset of an earlier membership. The server
   * cannot: it hears of no position if all is committed, and judges none of a member that it does not know.
   */
  async #checkBeginning(state: PartitionState, first: bigint, signal: AbortSignal): Promise<void> {
    const from = state.committed?.offset ?? 0n;
    const was = state.rejoined && state.read && state.read.offset > from ? state.read : state.committed;
    if (!was || first >= was.offset) return;
    const reset = await checkOffset(this.transport, was, { signal }).catch((error) => {
      if (!(error instanceof ServerError)) throw error;
    });
    const rewound: Reset = { topic: was.topic, partition: was.partition, reason: "rewound", from, to: first };
    if (reset || first < from) await this.#report([reset ?? serialisable(rewound)]);
  }
}

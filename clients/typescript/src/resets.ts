import { hasCode, ServerError } from "./errors.js";
import { type Messages, nameOf, type Offset, type TopicPartition } from "./progress.js";
import { pathOf, type Transport } from "./transport.js";
import { type Int64, serialisable } from "./values.js";

/** Tells a reader that it does not go on where it was in a partition. */
export interface Reset {
  topic: string;
  partition: number;
  /**
   * - "restored": the log went back to `to`, and other messages get the offsets from there on.
   * - "recreated": the position is of another topic, and `to` is this one's earliest offset.
   * - "deleted", "repaired": retention or a deletion, or a repair, took the messages from `from` up to `to`.
   * - "rewound": the group's offset went back, and the log is not known to have changed.
   */
  reason: "restored" | "recreated" | "deleted" | "repaired" | "rewound";
  /** The reader was at this offset. */
  from: bigint;
  /** It goes on at this one. */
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
  recreated: "the topic was made anew",
  deleted: "unread messages were deleted",
  repaired: "unread messages were lost in a repair",
  rewound: "the group's offset has gone back",
};

export function resetsIn({ resets }: WireResets): Reset[] {
  return (resets ?? []).map((r) => serialisable({ ...r, from: BigInt(r.from), to: BigInt(r.to) }));
}

export function resetsOf(error: unknown): Reset[] {
  return error instanceof ServerError ? resetsIn(error.details) : [];
}

export async function tell(transport: Transport, reader: string, reset: Reset, options: ResetOptions): Promise<void> {
  const { reason, from, to } = reset;
  const what = `${causes[reason] ?? reason}, so reading goes on at offset ${to} instead of ${from}`;
  transport.warn(`${reader}: ${nameOf(reset)}: ${what}`);
  await options.onReset?.(reset);
}

export async function checkOffset(transport: Transport, at: Offset, signal?: AbortSignal): Promise<Reset | undefined> {
  const { topic, partition, offset, history } = at;
  if (!history) return undefined;
  const query = { offset, history, limit: 1, consistency: "leader" };
  const path = pathOf(["broker", "consume", topic, "ayder-client", String(partition)], query);
  try {
    await transport.do({ method: "GET", path, signal });
  } catch (error) {
    if (hasCode(error, "diverged")) return resetsOf(error)[0];
    if (!hasCode(error, "offset_gone", "unknown_parameter")) throw error; // An older server knows no histories.
  }
  return undefined;
}

interface PartitionState {
  /** This is the group's highest offset that the member knows of. */
  committed?: Offset;
  /** Losses up to here are reported. */
  skippedTo: bigint;
  /** That is reported, and no page has come since. */
  wentBack: boolean;
}

/** Reports each reset of a member's partitions once, also across joins. */
export class GroupResets {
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

  noteCommit(at: Offset): void {
    const state = this.#stateOf(at);
    if (at.offset > (state.committed?.offset ?? 0n)) state.committed = at;
  }

  /** The server repeats a loss until the group has committed beyond it. */
  async report(resets: Reset[]): Promise<void> {
    for (const reset of resets) {
      const state = this.#stateOf(reset);
      if (reset.reason === "deleted" || reset.reason === "repaired") {
        if (reset.to <= state.skippedTo) continue;
        if (reset.from < state.skippedTo) reset.from = state.skippedTo;
        state.skippedTo = reset.to;
      } else {
        if (state.wentBack) continue;
        Object.assign(state, { committed: undefined, skippedTo: 0n, wentBack: true });
      }
      await tell(this.transport, `a member of ${this.group}`, reset, this.options);
    }
  }

  /** Also finds the partitions that begin below the group's offset, for which the member has sent no position. */
  async notePage(page: Messages & WireResets, signal: AbortSignal): Promise<void> {
    const firsts = new Map(page.messages.map((m) => [nameOf(m), m.offset] as const).reverse());
    for (const { topic, partition, next_offset, committed_offset, history } of page.partitions) {
      const state = this.#stateOf({ topic, partition });
      const first = BigInt(firsts.get(nameOf({ topic, partition })) ?? next_offset);
      if (state.committed && first < state.committed.offset) {
        await this.report([await this.#whyBack(state.committed, first, signal)]);
      }
      state.wentBack = false;
      this.noteCommit({ topic, partition, offset: BigInt(committed_offset ?? 0), history });
    }
    await this.report(resetsIn(page));
  }

  /** Asks whether the log has gone back too, or only the group's offset. */
  async #whyBack(at: Offset, to: bigint, signal: AbortSignal): Promise<Reset> {
    try {
      const reset = await checkOffset(this.transport, at, signal);
      if (reset) return reset;
    } catch (error) {
      if (!(error instanceof ServerError)) throw error;
    }
    return serialisable({ topic: at.topic, partition: at.partition, reason: "rewound", from: at.offset, to });
  }
}

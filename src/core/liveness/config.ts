/** The liveness checker's settings. They come from clusterfunk's pkg/funk/liveness.go, unless noted otherwise. */

export interface LivenessConfig {
  /**
   * The interval between probes of a responsive peer (`--liveness-interval`, clusterfunk v0.0.1). It is halved after a
   * miss.
   */
  readonly intervalMs: number;
  /**
   * A peer is declared dead when its missed probes outnumber its echoes by this amount. A healthy peer can accumulate
   * up to the same number of echoes as credit (`--liveness-retries`).
   */
  readonly retries: number;
  /** The interval between probes of a dead peer. */
  readonly deadIntervalMs: number;
  /** A probe counts as missed after this multiple of the average round-trip time. */
  readonly deadlineFactor: number;
  /** The minimum time before a probe counts as missed. */
  readonly deadlineMinMs: number;
  /** The weight of the latest round-trip time in the moving average. */
  readonly averageWeight: number;
  /**
   * The maximum number of watched peers. This limit is specific to funknode, and far exceeds what one checker should
   * probe.
   */
  readonly watchedMax: number;
  /**
   * The maximum number of outstanding probes to remember per peer, so that a late echo still counts. This limit is
   * specific to funknode. Even at twice the usual probe rate, it covers more than a second.
   */
  readonly probesKeptMax: number;
  /**
   * The maximum number of echoes sent to one source per second, which breaks echo loops between two endpoints. This
   * limit is specific to funknode, and exceeds any checker's probe rate.
   */
  readonly echoesPerSourceMax: number;
}

export const DEFAULT_LIVENESS_CONFIG: LivenessConfig = {
  intervalMs: 150,
  retries: 3,
  deadIntervalMs: 1_000,
  deadlineFactor: 5,
  deadlineMinMs: 10,
  averageWeight: 0.05,
  watchedMax: 4_096,
  probesKeptMax: 16,
  echoesPerSourceMax: 200,
};

/** Returns all problems with the configuration, or an empty list if it is valid. */
export function validateLivenessConfig(config: LivenessConfig): string[] {
  const problems: string[] = [];
  const inRange = (name: keyof LivenessConfig, low: number, high: number): void => {
    const value = config[name];
    if (!(value >= low && value <= high)) problems.push(`${name} is ${value}; it must be ${low} to ${high}`);
  };
  const whole = (name: keyof LivenessConfig, low: number, high: number): void => {
    inRange(name, low, high);
    if (!Number.isInteger(config[name])) problems.push(`${name} is ${config[name]}; it must be a whole number`);
  };
  inRange('intervalMs', 10, 60_000);
  whole('retries', 1, 100);
  inRange('deadIntervalMs', 10, 600_000);
  inRange('deadlineFactor', 1, 100);
  inRange('deadlineMinMs', 1, 60_000);
  inRange('averageWeight', 0.001, 1);
  whole('watchedMax', 1, 65_536);
  whole('probesKeptMax', 1, 64);
  whole('echoesPerSourceMax', 1, 65_535);
  if (config.deadIntervalMs < config.intervalMs) {
    problems.push(`deadIntervalMs is ${config.deadIntervalMs}; it must be at least intervalMs (${config.intervalMs})`);
  }
  return problems;
}

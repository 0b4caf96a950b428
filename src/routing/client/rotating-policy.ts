/**
 * A load balancing policy that wraps a channel's own, and replaces its connections before they run out of stream IDs,
 * after which grpc-js would fail every call. grpc-js pools connections by their options, so a changed option opens new
 * ones. It closes the old ones when their calls have finished.
 */
import type { experimental, LoadBalancingConfig, MethodConfig, ServiceConfig } from '@grpc/grpc-js';
import type { Grpc } from './grpc-module.ts';

const POLICY = 'funknode_rotating';
/** Half of the calls for which a connection has stream IDs. */
export const CALLS_PER_CONNECTION_MAX: number = 2 ** 29;

/** The count is for the whole process, because channels can share a connection, which can outlive each of them. */
export const clusterCalls: { count: number } = { count: 0 };

type Update = Parameters<experimental.LoadBalancer['updateAddressList']>;

interface ServiceConfigJson {
  readonly loadBalancingConfig?: LoadBalancingConfig[];
  readonly methodConfig?: (Omit<MethodConfig, 'timeout'> & { readonly timeout?: string | experimental.Duration })[];
}

/** Wraps the policy of a service config that grpc-js has validated. A resolver must parse the timeouts itself. */
export function withRotation(config: ServiceConfigJson): ServiceConfig {
  return {
    ...config,
    loadBalancingConfig: [{ [POLICY]: { childPolicy: config.loadBalancingConfig ?? [] } }],
    methodConfig: (Array.isArray(config.methodConfig) ? config.methodConfig : []).map(({ timeout, ...method }) => ({
      ...method,
      ...(timeout !== undefined && { timeout: typeof timeout === 'string' ? parseTimeout(timeout) : timeout }),
    })),
  };
}

function parseTimeout(text: string): experimental.Duration {
  const seconds = Number.parseFloat(text);
  return { seconds: Math.floor(seconds), nanos: Math.round((seconds % 1) * 1e9) };
}

function currentGeneration(): number {
  return Math.floor(clusterCalls.count / CALLS_PER_CONNECTION_MAX);
}

/** Requires grpc-js 1.10 or later. The trailing arguments differ between versions, and are passed on unchanged. */
export function registerRotatingPolicy({ experimental: api, connectivityState }: Grpc): void {
  class Config implements experimental.TypedLoadBalancingConfig {
    readonly child: experimental.TypedLoadBalancingConfig;

    constructor(child: experimental.TypedLoadBalancingConfig) {
      this.child = child;
    }

    static createFromJson({ childPolicy }: { childPolicy: LoadBalancingConfig[] }): Config {
      // It falls back to `pick_first`, so the result is never null.
      return new Config(api.selectLbConfigFromList(childPolicy, true) as experimental.TypedLoadBalancingConfig);
    }

    getLoadBalancerName(): string {
      return POLICY;
    }

    toJsonObject(): object {
      return { [POLICY]: { childPolicy: [this.child.toJsonObject()] } };
    }
  }

  class Balancer extends api.ChildLoadBalancerHandler {
    readonly #parent: experimental.ChannelControlHelper;
    #generation = currentGeneration();
    #latest: Update | undefined;

    constructor(parent: experimental.ChannelControlHelper, ...more: []) {
      const helper = api.createChildChannelControlHelper(parent, {
        createSubchannel: (address, options, ...rest) =>
          parent.createSubchannel(address, { ...options, 'funknode.generation': this.#generation }, ...rest),
        updateState: (state, picker, ...rest) =>
          parent.updateState(state, { pick: (args) => this.#pick(picker, args) }, ...rest),
      });
      super(helper, ...more);
      this.#parent = parent;
    }

    override updateAddressList(...[endpoints, config, ...rest]: Update): boolean {
      // Before version 1.14, this is a plain list, and `pick_first` can throw if it is empty.
      if (Array.isArray(endpoints) && endpoints.length === 0) {
        this.destroy();
        this.#parent.updateState(connectivityState.IDLE, new api.QueuePicker(this), null);
        return true;
      }
      this.#latest = [endpoints, config, ...rest];
      return super.updateAddressList(endpoints, (config as Config).child, ...rest);
    }

    override destroy(): void {
      this.#latest = undefined;
      super.destroy();
    }

    override getTypeName(): string {
      return POLICY;
    }

    #pick(picker: experimental.Picker, args: experimental.PickArgs): experimental.PickResult {
      clusterCalls.count += 1;
      if (this.#generation !== currentGeneration()) {
        this.#generation = currentGeneration();
        // A policy must not change its state during a pick.
        queueMicrotask(() => {
          if (this.#latest !== undefined) this.updateAddressList(...this.#latest);
        });
      }
      return picker.pick(args);
    }
  }

  api.registerLoadBalancerType(POLICY, Balancer, Config);
}

/** The shop's logic: an entity for each cart, a queue of receipts, a sales report and a stock synchronizer. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FunkNode } from 'funknode';
import { Entity, entities } from 'funknode/entities';
import { coordination } from 'funknode/recipes';

/** Calls the system that sends emails and knows the stock. It stands for any dependency of a real service. */
export type BackOffice = (operation: string, body: object, signal?: AbortSignal) => Promise<void>;

export interface Order {
  readonly number: number;
  readonly cart: string;
  readonly cents: number;
}

export interface Shop {
  /** Adds an item to a cart, and resolves with the cart's total. */
  add(cart: string, cents: number): Promise<number>;
  /** Places the cart's order. A repeated call resolves with the same order. */
  checkOut(cart: string): Promise<Order>;
  /** Starts the background work in this process. `node.stop()` stops it. */
  startJobs(reportSchedule: string): void;
}

const STOCK_INTERVAL_MS = 1_000;

/** Call this before `node.start()`, so that the cluster checks the entities before it assigns shards to the node. */
export function openShop(node: FunkNode, backOffice: BackOffice): Shop {
  const shared = coordination(node, { namespace: 'shop' });
  const orderNumbers = shared.counter('orders');
  const receipts = shared.queue('receipts');

  class Cart extends Entity {
    state: { cents: number; order?: Order } = { cents: 0 };

    add(cents: number): number {
      if (this.state.order !== undefined) throw Object.assign(new Error('the cart is closed'), { code: 'CART_CLOSED' });
      this.state.cents += cents;
      return this.state.cents;
    }

    async checkOut(): Promise<Order> {
      if (this.state.order === undefined) {
        this.state.order = { number: await orderNumbers.add(), cart: this.key, cents: this.state.cents };
        // The alarm is saved together with the order, so not even a crash can leave an order without its receipt.
        this.setAlarm(0);
      }
      return this.state.order;
    }

    async onAlarm(): Promise<void> {
      await receipts.put(JSON.stringify(this.state.order), { id: this.key });
    }
  }
  const carts = entities(node, { Cart });

  function startJobs(reportSchedule: string): void {
    // After a crash, a job runs again. The back office can recognize a repeated receipt by its order number.
    receipts.work(({ text, signal }) => backOffice('receipt', JSON.parse(text), signal), { concurrency: 10 });
    shared.schedule(
      'sales-report',
      reportSchedule,
      async ({ at, signal }) => await backOffice('report', { at, orders: await orderNumbers.get() }, signal),
      { catchUp: true },
    );
    shared.singleton('stock', async ({ token, signal }) => {
      while (!signal.aborted) {
        await backOffice('stock', { token }, signal);
        await sleep(STOCK_INTERVAL_MS, undefined, { signal });
      }
    });
  }

  return {
    add: (cart, cents) => carts.get(Cart, cart).add(cents),
    checkOut: (cart) => carts.get(Cart, cart).checkOut(),
    startJobs,
  };
}

/**
 * Defines the transfers in the `application` data set, since 0.4.0. The release is killed between a transfer's debit
 * and its credit, so the next version runs the method again and must use the saved results of its nested calls. The
 * recorded data depends on the names and arguments in this file, so do not change them.
 */
import type * as entitiesLibrary from '../../src/entities.ts';
import type { FunkNode } from '../../src/index.ts';
import { TIMEOUT_MS } from './application.ts';
import { type Build, importEntry } from './build.ts';

export interface TransferReport {
  /** The outcomes of the nested calls, as the run that completed saw them. */
  readonly outcomes: readonly unknown[];
  readonly payer: number;
  readonly payee: number;
}

export interface Transfers extends AsyncDisposable {
  /** Adds an amount to the account from which the transfer `key` pays. */
  deposit(key: string, amount: number): Promise<number>;
  start(key: string): Promise<void>;
  report(key: string): Promise<TransferReport>;
}

export interface TransferOptions {
  readonly postgres?: string | undefined;
  /** A transfer waits for this between its debit and its credit. */
  readonly afterDebit?: (key: string) => Promise<void>;
}

export async function openTransfers(
  build: Build,
  node: FunkNode,
  { postgres, afterDebit }: TransferOptions,
): Promise<Transfers> {
  const { Entity, entities } = await importEntry<typeof entitiesLibrary>(build, './entities');

  class Account extends Entity {
    state = { balance: 0 };

    balance(): number {
      return this.state.balance;
    }

    add(amount: number): number {
      if (this.state.balance + amount < 0) throw new Error(`the balance is only ${this.state.balance}`);
      this.state.balance += amount;
      return this.state.balance;
    }
  }

  class Transfer extends Entity {
    state = { outcomes: [] as unknown[] };

    start(): void {
      this.setAlarm(0);
    }

    outcomes(): unknown[] {
      return this.state.outcomes;
    }

    /** The payer saves the results of the debits. This entity saves those of the read and of the call that fails. */
    async onAlarm(): Promise<void> {
      const payer = this.entities.get(Account, `${this.key}/payer`);
      const outcomes = [
        await payer.balance(),
        await payer.add(-500).catch((error: Error) => error.message),
        await payer.add(-15),
        await payer.add(-15),
      ];
      await afterDebit?.(this.key);
      outcomes.push(await this.entities.get(Account, `${this.key}/payee`).add(30));
      this.state.outcomes = outcomes;
    }
  }

  const store = postgres === undefined ? { name: 'transfers' } : { name: 'postgres-transfers', postgres };
  const app = entities(node, { Account, Transfer }, store);
  const wait = { timeoutMs: TIMEOUT_MS };
  return {
    deposit: (key, amount) => app.get(Account, `${key}/payer`, wait).add(amount),
    start: (key) => app.get(Transfer, key, wait).start(),
    report: async (key) => ({
      outcomes: await app.get(Transfer, key, wait).outcomes(),
      payer: await app.get(Account, `${key}/payer`, wait).balance(),
      payee: await app.get(Account, `${key}/payee`, wait).balance(),
    }),
    [Symbol.asyncDispose]: () => app.close(),
  };
}

/** The entity classes of this process by name. A hot reload replaces them while the node keeps running. */
import { InvalidArgumentError } from '../base/arguments.ts';
import { Histogram } from '../base/histogram.ts';
import { type EntityClass, methodsOf } from './entity.ts';

/** The names of each class's methods, including `onAlarm`. */
export type Manifest = Readonly<Record<string, readonly string[]>>;

export interface HostedClass {
  readonly Class: EntityClass;
  readonly methods: ReadonlySet<string>;
  readonly callDurations: Histogram;
  readonly alarmLateness: Histogram;
}

const DURATION_BOUNDS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
const LATENESS_BOUNDS = [0.01, 0.05, 0.25, 1, 2.5, 10, 30, 60, 300, 3_600];

export class Classes {
  readonly #byName: Map<string, HostedClass> = new Map();
  /** This includes replaced classes, because code that was loaded earlier still passes them to `get`. */
  readonly #names: WeakMap<EntityClass, string> = new WeakMap();

  /** Adds classes, or replaces those with the same names. A class that has been replaced does not come back. */
  register(classes: Readonly<Record<string, EntityClass>>): void {
    for (const [name, Class] of Object.entries(classes)) {
      if (this.#names.get(Class) === name) continue;
      this.#names.set(Class, name);
      const histograms = {
        callDurations: new Histogram(DURATION_BOUNDS),
        alarmLateness: new Histogram(LATENESS_BOUNDS),
      };
      this.#byName.set(name, { ...histograms, ...this.find(name), Class, methods: methodsOf(Class) });
    }
  }

  find(name: string): HostedClass | undefined {
    return this.#byName.get(name);
  }

  entries(): [string, HostedClass][] {
    return [...this.#byName];
  }

  nameOf(Class: EntityClass): string {
    const name = this.#names.get(Class);
    if (name !== undefined) return name;
    const names = [...this.#byName.keys()].join(', ');
    throw new InvalidArgumentError(`the class must be one of those passed to entities(): ${names}`);
  }

  manifest(): Manifest {
    return Object.fromEntries(
      this.entries().map(([name, { Class, methods }]) => [
        name,
        [...methods, ...('onAlarm' in Class.prototype ? ['onAlarm'] : [])],
      ]),
    );
  }
}

/** Two versions of an application have a class in common, and that class has a method in common. */
export function areRelated(one: Manifest, other: Manifest): boolean {
  return Object.entries(one).some(([name, methods]) => {
    const others = Object.hasOwn(other, name) ? other[name] : undefined;
    if (others === undefined) return false;
    return methods.length === 0 || others.length === 0 || methods.some((method) => others.includes(method));
  });
}

/**
 * Records a test's spans with the real OpenTelemetry SDK. The SDK is loaded on demand, and the parts that tests use are
 * declared here so that the project compiles without the package.
 */
import { context, propagation, type SpanStatusCode, trace } from '@opentelemetry/api';
import { createRequire } from 'node:module';

export interface RecordedSpan {
  readonly name: string;
  readonly kind: number;
  readonly attributes: Readonly<Record<string, unknown>>;
  readonly events: readonly { readonly name: string; readonly attributes?: Readonly<Record<string, unknown>> }[];
  readonly status: { readonly code: SpanStatusCode };
  readonly parentSpanContext?: { readonly spanId: string };
  readonly instrumentationScope: { readonly name: string };
  spanContext(): { readonly traceId: string; readonly spanId: string };
}

interface Exporter {
  getFinishedSpans(): RecordedSpan[];
}

interface Sdk {
  readonly InMemorySpanExporter: new () => Exporter;
  readonly SimpleSpanProcessor: new (exporter: Exporter) => object;
  readonly NodeTracerProvider: new (options: { readonly spanProcessors: readonly object[] }) => { register(): void };
}

export class RecordedSpans implements Disposable {
  readonly #exporter: Exporter;

  /** Registers a tracer, as an application would. */
  constructor() {
    const sdk = createRequire(import.meta.url)('@opentelemetry/sdk-trace-node') as Sdk;
    this.#exporter = new sdk.InMemorySpanExporter();
    const spanProcessors = [new sdk.SimpleSpanProcessor(this.#exporter)];
    new sdk.NodeTracerProvider({ spanProcessors }).register();
  }

  /** Returns the finished spans with the given name. */
  named(name: string): RecordedSpan[] {
    return this.#exporter.getFinishedSpans().filter((span) => span.name === name);
  }

  get names(): string[] {
    return this.#exporter.getFinishedSpans().map(({ name }) => name);
  }

  [Symbol.dispose](): void {
    trace.disable();
    context.disable();
    propagation.disable();
  }
}

/**
 * The interface between the HTTP server and the metrics. It is in a separate file so that a node without metrics does
 * not load prom-client.
 */

export type MetricsFormat = 'text' | 'openmetrics';

export interface RenderedMetrics {
  readonly contentType: string;
  readonly body: string;
}

export interface MetricsSource {
  /** `tokenExpiresAt` is the expiry time of the scraper's token, in Unix milliseconds. */
  render(format: MetricsFormat, tokenExpiresAt?: number): Promise<RenderedMetrics>;
  renderClusterfunk(): Promise<RenderedMetrics>;
}

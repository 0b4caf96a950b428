/** An expected error that prevents the console from serving a request. The page shows the message. */
export class PageProblem extends Error {
  override readonly name = 'PageProblem';
  /** The HTTP status. The page does not repeat a request after a 401 or 403. */
  readonly status: number;

  constructor(message: string, status: number = 409) {
    super(message);
    this.status = status;
  }
}

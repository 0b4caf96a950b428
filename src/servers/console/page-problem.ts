/** An expected error that prevents the console from serving a request. The page shows the message. */
export class PageProblem extends Error {
  override readonly name = 'PageProblem';
}

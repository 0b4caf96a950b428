/** An expected reason why the console cannot answer a request. The page shows the message. */
export class PageProblem extends Error {
  override readonly name = 'PageProblem';
}

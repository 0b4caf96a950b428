/** The stream through which an application attaches to a node. */
import type { OwnRequest__Output } from '../../gen/funk/v1/OwnRequest.ts';
import type { OwnResponse } from '../../gen/funk/v1/OwnResponse.ts';

/** The node's end of a stream. */
export interface ApplicationStream {
  /** The application's address. */
  readonly peer: string;
  /** `onSent` is called when the response has been written to the connection. */
  send(response: OwnResponse, onSent?: () => void): void;
  /** Ends the stream, with OK if there is no error. */
  end(error?: Error): void;
}

export interface ApplicationListener {
  /** Returns true if the node had asked for the message. Throws an error that ends the stream if it is invalid. */
  onMessage(request: OwnRequest__Output): boolean;
  /** Called once when the stream has ended, whichever side has ended it. */
  onEnd(error: Error | undefined): void;
}

/** Attaches an application to the node, or throws the reason why it cannot. */
export type AttachApplication = (stream: ApplicationStream) => ApplicationListener;

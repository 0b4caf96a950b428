/**
 * A service with one method and its client, standing in for the code that readers generate from their own `.proto`
 * file.
 */
import {
  Client,
  type ClientOptions,
  type ChannelCredentials,
  type MethodDefinition,
  type ServiceError,
} from '@grpc/grpc-js';

export interface Order {
  readonly customer: string;
}

export interface Receipt {
  readonly token: number;
}

const json = {
  serialize: (value: unknown): Buffer => Buffer.from(JSON.stringify(value)),
  deserialize: <T>(bytes: Buffer): T => JSON.parse(bytes.toString()) as T,
};

export const ShopService: { readonly Buy: MethodDefinition<Order, Receipt> } = {
  Buy: {
    path: '/shop.Shop/Buy',
    requestStream: false,
    responseStream: false,
    requestSerialize: json.serialize,
    requestDeserialize: (bytes) => json.deserialize<Order>(bytes),
    responseSerialize: json.serialize,
    responseDeserialize: (bytes) => json.deserialize<Receipt>(bytes),
  },
};

export class ShopClient extends Client {
  constructor(address: string, credentials: ChannelCredentials, options?: ClientOptions) {
    super(address, credentials, options);
  }

  buy(order: Order): Promise<Receipt> {
    const { path, requestSerialize, responseDeserialize } = ShopService.Buy;
    return new Promise((resolve, reject) => {
      const settled = (error: ServiceError | null, receipt?: Receipt): void =>
        error === null && receipt !== undefined ? resolve(receipt) : reject(error);
      const deadline = new Date(Date.now() + 20_000);
      this.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        order,
        { deadline } as never,
        settled as never,
      );
    });
  }
}

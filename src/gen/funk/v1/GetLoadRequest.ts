// Original file: proto/funk/v1/node.proto


export interface GetLoadRequest {
}

export interface GetLoadRequest__Output {
}

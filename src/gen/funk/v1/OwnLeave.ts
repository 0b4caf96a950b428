// Original file: proto/funk/v1/ownership.proto


export interface OwnLeave {
}

export interface OwnLeave__Output {
}

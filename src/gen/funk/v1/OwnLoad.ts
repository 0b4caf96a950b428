// Original file: proto/funk/v1/ownership.proto


export interface OwnLoad {
  'loads'?: ({[key: number]: number | string});
}

export interface OwnLoad__Output {
  'loads': ({[key: number]: number});
}

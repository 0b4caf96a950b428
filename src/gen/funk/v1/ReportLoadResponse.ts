// Original file: proto/funk/v1/node.proto


export interface ReportLoadResponse {
}

export interface ReportLoadResponse__Output {
}

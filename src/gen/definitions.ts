// Generated from proto/ by `npm run gen`.

/** The definition in the format that `Root.fromJSON` of protobufjs reads. */
export const DEFINITIONS: object = {
 "nested": {
  "clusterpb": {
   "options": {
    "go_package": "funknode/proto/clusterpb"
   },
   "nested": {
    "ClusterLeaderService": {
     "methods": {
      "ConfirmShardMap": {
       "requestType": "ConfirmShardMapRequest",
       "responseType": "ConfirmShardMapResponse"
      }
     }
    },
    "ConfirmShardMapRequest": {
     "fields": {
      "logIndex": {
       "type": "int64",
       "id": 1,
       "protoName": "log_index"
      },
      "nodeId": {
       "type": "string",
       "id": 2,
       "protoName": "node_id"
      }
     }
    },
    "ConfirmShardMapResponse": {
     "fields": {
      "success": {
       "type": "bool",
       "id": 1
      },
      "currentIndex": {
       "type": "int64",
       "id": 2,
       "protoName": "current_index"
      }
     }
    },
    "CommitShardMapMessage": {
     "fields": {
      "shardMapLogIndex": {
       "type": "int64",
       "id": 1,
       "protoName": "shard_map_log_index"
      },
      "nodes": {
       "rule": "repeated",
       "type": "string",
       "id": 2
      }
     }
    }
   }
  },
  "managepb": {
   "options": {
    "go_package": "funknode/proto/managepb"
   },
   "nested": {
    "ClusterManagement": {
     "methods": {
      "GetStatus": {
       "requestType": "GetStatusRequest",
       "responseType": "GetStatusResponse"
      },
      "ListNodes": {
       "requestType": "ListNodesRequest",
       "responseType": "ListNodesResponse"
      },
      "AddNode": {
       "requestType": "AddNodeRequest",
       "responseType": "AddNodeResponse"
      },
      "RemoveNode": {
       "requestType": "RemoveNodeRequest",
       "responseType": "RemoveNodeResponse"
      },
      "StepDown": {
       "requestType": "StepDownRequest",
       "responseType": "StepDownResponse"
      },
      "ListShards": {
       "requestType": "ListShardsRequest",
       "responseType": "ListShardsResponse"
      },
      "FindEndpoint": {
       "requestType": "EndpointRequest",
       "responseType": "EndpointResponse"
      },
      "ListEndpoints": {
       "requestType": "ListEndpointRequest",
       "responseType": "ListEndpointResponse"
      }
     }
    },
    "Error": {
     "fields": {
      "errorCode": {
       "type": "Code",
       "id": 1,
       "protoName": "error_code"
      },
      "message": {
       "type": "string",
       "id": 2
      }
     },
     "nested": {
      "Code": {
       "values": {
        "UNSPECIFIED": 0,
        "OK": 1,
        "INVALID": 2,
        "NO_LEADER": 3,
        "GENERIC": 4,
        "UNKNOWN_ID": 5
       }
      }
     }
    },
    "GetStatusRequest": {
     "fields": {}
    },
    "GetStatusResponse": {
     "fields": {
      "localNodeId": {
       "type": "string",
       "id": 1,
       "protoName": "local_node_id"
      },
      "leaderNodeId": {
       "type": "string",
       "id": 2,
       "protoName": "leader_node_id"
      },
      "raftNodeCount": {
       "type": "int32",
       "id": 3,
       "protoName": "raft_node_count"
      },
      "serfNodeCount": {
       "type": "int32",
       "id": 4,
       "protoName": "serf_node_count"
      },
      "localRole": {
       "type": "string",
       "id": 5,
       "protoName": "local_role"
      },
      "localState": {
       "type": "string",
       "id": 6,
       "protoName": "local_state"
      },
      "clusterName": {
       "type": "string",
       "id": 7,
       "protoName": "cluster_name"
      },
      "shardCount": {
       "type": "int32",
       "id": 8,
       "protoName": "shard_count"
      },
      "shardWeight": {
       "type": "int32",
       "id": 9,
       "protoName": "shard_weight"
      },
      "error": {
       "type": "Error",
       "id": 10
      },
      "created": {
       "type": "int64",
       "id": 11
      },
      "yourIp": {
       "type": "string",
       "id": 12,
       "protoName": "your_ip"
      }
     }
    },
    "ListNodesRequest": {
     "fields": {}
    },
    "NodeInfo": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "raftState": {
       "type": "string",
       "id": 2,
       "protoName": "raft_state"
      },
      "serfState": {
       "type": "string",
       "id": 3,
       "protoName": "serf_state"
      },
      "leader": {
       "type": "bool",
       "id": 4
      }
     }
    },
    "ListNodesResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "leaderId": {
       "type": "string",
       "id": 2,
       "protoName": "leader_id"
      },
      "nodes": {
       "rule": "repeated",
       "type": "NodeInfo",
       "id": 3
      },
      "error": {
       "type": "Error",
       "id": 4
      }
     }
    },
    "AddNodeRequest": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      }
     }
    },
    "AddNodeResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "error": {
       "type": "Error",
       "id": 2
      }
     }
    },
    "RemoveNodeRequest": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      }
     }
    },
    "RemoveNodeResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "error": {
       "type": "Error",
       "id": 2
      }
     }
    },
    "StepDownRequest": {
     "fields": {}
    },
    "StepDownResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "error": {
       "type": "Error",
       "id": 2
      }
     }
    },
    "ListShardsRequest": {
     "fields": {}
    },
    "ShardInfo": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "shardCount": {
       "type": "int32",
       "id": 2,
       "protoName": "shard_count"
      },
      "shardWeight": {
       "type": "int32",
       "id": 3,
       "protoName": "shard_weight"
      }
     }
    },
    "ListShardsResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "error": {
       "type": "Error",
       "id": 2
      },
      "shards": {
       "rule": "repeated",
       "type": "ShardInfo",
       "id": 3
      },
      "totalShards": {
       "type": "int32",
       "id": 4,
       "protoName": "total_shards"
      },
      "totalWeight": {
       "type": "int32",
       "id": 5,
       "protoName": "total_weight"
      }
     }
    },
    "EndpointRequest": {
     "fields": {
      "endpointName": {
       "type": "string",
       "id": 1,
       "protoName": "endpoint_name"
      }
     }
    },
    "EndpointInfo": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "name": {
       "type": "string",
       "id": 2
      },
      "hostPort": {
       "type": "string",
       "id": 3,
       "protoName": "host_port"
      }
     }
    },
    "EndpointResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "error": {
       "type": "Error",
       "id": 2
      },
      "endpoints": {
       "rule": "repeated",
       "type": "EndpointInfo",
       "id": 3
      }
     }
    },
    "ListEndpointRequest": {
     "fields": {}
    },
    "ListEndpointResponse": {
     "fields": {
      "nodeId": {
       "type": "string",
       "id": 1,
       "protoName": "node_id"
      },
      "error": {
       "type": "Error",
       "id": 2
      },
      "endpoints": {
       "rule": "repeated",
       "type": "EndpointInfo",
       "id": 3
      }
     }
    }
   }
  },
  "shardpb": {
   "options": {
    "go_package": "funknode/proto/shardpb"
   },
   "nested": {
    "WireNodes": {
     "fields": {
      "nodeId": {
       "type": "int32",
       "id": 1,
       "protoName": "node_id"
      },
      "nodeName": {
       "type": "string",
       "id": 2,
       "protoName": "node_name"
      },
      "workerId": {
       "type": "int32",
       "id": 3,
       "protoName": "worker_id"
      }
     }
    },
    "WireShard": {
     "fields": {
      "id": {
       "type": "int32",
       "id": 1
      },
      "weight": {
       "type": "int32",
       "id": 2
      },
      "nodeId": {
       "type": "int32",
       "id": 3,
       "protoName": "node_id"
      }
     }
    },
    "ShardDistribution": {
     "fields": {
      "nodes": {
       "rule": "repeated",
       "type": "WireNodes",
       "id": 1
      },
      "shards": {
       "rule": "repeated",
       "type": "WireShard",
       "id": 2
      }
     }
    }
   }
  },
  "funk": {
   "nested": {
    "v1": {
     "options": {
      "go_package": "funknode/proto/funk/v1;funkv1"
     },
     "nested": {
      "Kv": {
       "methods": {
        "Range": {
         "requestType": "KvRangeRequest",
         "responseType": "KvRangeResponse"
        },
        "Put": {
         "requestType": "KvPutRequest",
         "responseType": "KvPutResponse"
        },
        "Delete": {
         "requestType": "KvDeleteRequest",
         "responseType": "KvDeleteResponse"
        },
        "Txn": {
         "requestType": "KvTxnRequest",
         "responseType": "KvTxnResponse"
        },
        "OpenSession": {
         "requestType": "KvOpenSessionRequest",
         "responseType": "KvOpenSessionResponse"
        },
        "CloseSession": {
         "requestType": "KvCloseSessionRequest",
         "responseType": "KvCloseSessionResponse"
        },
        "Exchange": {
         "requestType": "KvExchangeRequest",
         "requestStream": true,
         "responseType": "KvExchangeResponse",
         "responseStream": true
        }
       }
      },
      "KvPair": {
       "fields": {
        "key": {
         "type": "bytes",
         "id": 1
        },
        "createRevision": {
         "type": "uint64",
         "id": 2,
         "protoName": "create_revision"
        },
        "modRevision": {
         "type": "uint64",
         "id": 3,
         "protoName": "mod_revision"
        },
        "version": {
         "type": "uint64",
         "id": 4
        },
        "value": {
         "type": "bytes",
         "id": 5
        }
       }
      },
      "KvMark": {
       "fields": {
        "session": {
         "type": "uint64",
         "id": 1
        },
        "seq": {
         "type": "uint64",
         "id": 2
        },
        "ackedBelow": {
         "type": "uint64",
         "id": 3,
         "protoName": "acked_below"
        },
        "after": {
         "rule": "repeated",
         "type": "KvWriteId",
         "id": 4
        }
       }
      },
      "KvWriteId": {
       "fields": {
        "session": {
         "type": "uint64",
         "id": 1
        },
        "seq": {
         "type": "uint64",
         "id": 2
        }
       }
      },
      "KvRangeRequest": {
       "fields": {
        "key": {
         "type": "bytes",
         "id": 1
        },
        "rangeEnd": {
         "type": "bytes",
         "id": 2,
         "protoName": "range_end"
        },
        "limit": {
         "type": "uint64",
         "id": 3
        },
        "keysOnly": {
         "type": "bool",
         "id": 4,
         "protoName": "keys_only"
        },
        "countOnly": {
         "type": "bool",
         "id": 5,
         "protoName": "count_only"
        },
        "stale": {
         "type": "bool",
         "id": 6
        }
       }
      },
      "KvRangeResponse": {
       "fields": {
        "revision": {
         "type": "uint64",
         "id": 1
        },
        "kvs": {
         "rule": "repeated",
         "type": "KvPair",
         "id": 2
        },
        "more": {
         "type": "bool",
         "id": 3
        },
        "count": {
         "type": "uint64",
         "id": 4
        }
       }
      },
      "KvPutRequest": {
       "fields": {
        "key": {
         "type": "bytes",
         "id": 1
        },
        "value": {
         "type": "bytes",
         "id": 2
        },
        "prevKv": {
         "type": "bool",
         "id": 3,
         "protoName": "prev_kv"
        },
        "mark": {
         "type": "KvMark",
         "id": 4
        }
       }
      },
      "KvPutResponse": {
       "fields": {
        "revision": {
         "type": "uint64",
         "id": 1
        },
        "prevKv": {
         "type": "KvPair",
         "id": 2,
         "protoName": "prev_kv"
        }
       }
      },
      "KvDeleteRequest": {
       "fields": {
        "key": {
         "type": "bytes",
         "id": 1
        },
        "rangeEnd": {
         "type": "bytes",
         "id": 2,
         "protoName": "range_end"
        },
        "prevKv": {
         "type": "bool",
         "id": 3,
         "protoName": "prev_kv"
        },
        "mark": {
         "type": "KvMark",
         "id": 4
        }
       }
      },
      "KvDeleteResponse": {
       "fields": {
        "revision": {
         "type": "uint64",
         "id": 1
        },
        "deleted": {
         "type": "uint64",
         "id": 2
        },
        "prevKvs": {
         "rule": "repeated",
         "type": "KvPair",
         "id": 3,
         "protoName": "prev_kvs"
        }
       }
      },
      "KvCompare": {
       "fields": {
        "key": {
         "type": "bytes",
         "id": 1
        },
        "target": {
         "type": "string",
         "id": 2
        },
        "relation": {
         "type": "string",
         "id": 3
        },
        "number": {
         "type": "uint64",
         "id": 4
        },
        "value": {
         "type": "bytes",
         "id": 5
        }
       }
      },
      "KvOperation": {
       "oneofs": {
        "operation": {
         "oneof": [
          "put",
          "delete",
          "range"
         ]
        }
       },
       "fields": {
        "put": {
         "type": "KvPutRequest",
         "id": 1
        },
        "delete": {
         "type": "KvDeleteRequest",
         "id": 2
        },
        "range": {
         "type": "KvRangeRequest",
         "id": 3
        }
       }
      },
      "KvTxnRequest": {
       "fields": {
        "compares": {
         "rule": "repeated",
         "type": "KvCompare",
         "id": 1
        },
        "success": {
         "rule": "repeated",
         "type": "KvOperation",
         "id": 2
        },
        "failure": {
         "rule": "repeated",
         "type": "KvOperation",
         "id": 3
        },
        "mark": {
         "type": "KvMark",
         "id": 4
        }
       }
      },
      "KvOperationResult": {
       "oneofs": {
        "result": {
         "oneof": [
          "put",
          "delete",
          "range"
         ]
        }
       },
       "fields": {
        "put": {
         "type": "KvPutResponse",
         "id": 1
        },
        "delete": {
         "type": "KvDeleteResponse",
         "id": 2
        },
        "range": {
         "type": "KvRangeResponse",
         "id": 3
        }
       }
      },
      "KvTxnResponse": {
       "fields": {
        "revision": {
         "type": "uint64",
         "id": 1
        },
        "succeeded": {
         "type": "bool",
         "id": 2
        },
        "results": {
         "rule": "repeated",
         "type": "KvOperationResult",
         "id": 3
        }
       }
      },
      "KvOpenSessionRequest": {
       "fields": {}
      },
      "KvOpenSessionResponse": {
       "fields": {
        "session": {
         "type": "uint64",
         "id": 1
        }
       }
      },
      "KvCloseSessionRequest": {
       "fields": {
        "session": {
         "type": "uint64",
         "id": 1
        }
       }
      },
      "KvCloseSessionResponse": {
       "fields": {}
      },
      "KvAsk": {
       "oneofs": {
        "request": {
         "oneof": [
          "put",
          "range",
          "delete",
          "txn",
          "openSession",
          "closeSession"
         ]
        }
       },
       "fields": {
        "id": {
         "type": "uint64",
         "id": 1
        },
        "put": {
         "type": "KvPutRequest",
         "id": 2
        },
        "range": {
         "type": "KvRangeRequest",
         "id": 3
        },
        "delete": {
         "type": "KvDeleteRequest",
         "id": 4
        },
        "txn": {
         "type": "KvTxnRequest",
         "id": 5
        },
        "openSession": {
         "type": "KvOpenSessionRequest",
         "id": 6,
         "protoName": "open_session"
        },
        "closeSession": {
         "type": "KvCloseSessionRequest",
         "id": 7,
         "protoName": "close_session"
        },
        "leaderWaitMs": {
         "type": "uint32",
         "id": 8,
         "protoName": "leader_wait_ms"
        }
       }
      },
      "KvTold": {
       "oneofs": {
        "answer": {
         "oneof": [
          "put",
          "range",
          "delete",
          "txn",
          "openSession",
          "closeSession",
          "error"
         ]
        }
       },
       "fields": {
        "id": {
         "type": "uint64",
         "id": 1
        },
        "put": {
         "type": "KvPutResponse",
         "id": 2
        },
        "range": {
         "type": "KvRangeResponse",
         "id": 3
        },
        "delete": {
         "type": "KvDeleteResponse",
         "id": 4
        },
        "txn": {
         "type": "KvTxnResponse",
         "id": 5
        },
        "openSession": {
         "type": "KvOpenSessionResponse",
         "id": 6,
         "protoName": "open_session"
        },
        "closeSession": {
         "type": "KvCloseSessionResponse",
         "id": 7,
         "protoName": "close_session"
        },
        "error": {
         "type": "KvError",
         "id": 8
        }
       }
      },
      "KvError": {
       "fields": {
        "code": {
         "type": "string",
         "id": 1
        },
        "message": {
         "type": "string",
         "id": 2
        }
       }
      },
      "KvExchangeRequest": {
       "fields": {
        "asks": {
         "rule": "repeated",
         "type": "KvAsk",
         "id": 1
        }
       }
      },
      "KvExchangeResponse": {
       "fields": {
        "answers": {
         "rule": "repeated",
         "type": "KvTold",
         "id": 1
        },
        "keepsOrder": {
         "type": "bool",
         "id": 2,
         "protoName": "keeps_order"
        }
       }
      },
      "Node": {
       "methods": {
        "Watch": {
         "requestType": "WatchRequest",
         "responseType": "WatchResponse",
         "responseStream": true
        },
        "Owns": {
         "requestType": "OwnsRequest",
         "responseType": "OwnsResponse"
        },
        "GetStatus": {
         "requestType": "GetStatusRequest",
         "responseType": "GetStatusResponse"
        },
        "ListMembers": {
         "requestType": "ListMembersRequest",
         "responseType": "ListMembersResponse"
        },
        "ListEndpoints": {
         "requestType": "ListEndpointsRequest",
         "responseType": "ListEndpointsResponse"
        },
        "GetShardMap": {
         "requestType": "GetShardMapRequest",
         "responseType": "GetShardMapResponse"
        },
        "LocateKey": {
         "requestType": "LocateKeyRequest",
         "responseType": "LocateKeyResponse"
        },
        "ReportLoad": {
         "requestType": "ReportLoadRequest",
         "responseType": "ReportLoadResponse"
        },
        "GetLoad": {
         "requestType": "GetLoadRequest",
         "responseType": "GetLoadResponse"
        },
        "PlanShards": {
         "requestType": "PlanShardsRequest",
         "responseType": "PlanShardsResponse"
        },
        "ConfigureShards": {
         "requestType": "ConfigureShardsRequest",
         "responseType": "ConfigureShardsResponse"
        },
        "GetShardDistribution": {
         "requestType": "GetShardDistributionRequest",
         "responseType": "GetShardDistributionResponse"
        },
        "AddNode": {
         "requestType": "AddNodeRequest",
         "responseType": "AddNodeResponse"
        },
        "RemoveNode": {
         "requestType": "RemoveNodeRequest",
         "responseType": "RemoveNodeResponse"
        },
        "StepDown": {
         "requestType": "StepDownRequest",
         "responseType": "StepDownResponse"
        },
        "Drain": {
         "requestType": "DrainRequest",
         "responseType": "DrainResponse"
        },
        "Undrain": {
         "requestType": "UndrainRequest",
         "responseType": "UndrainResponse"
        },
        "TakeRestartPermit": {
         "requestType": "TakeRestartPermitRequest",
         "responseType": "TakeRestartPermitResponse"
        },
        "GiveRestartPermit": {
         "requestType": "GiveRestartPermitRequest",
         "responseType": "GiveRestartPermitResponse"
        },
        "Join": {
         "requestType": "JoinRequest",
         "responseType": "JoinResponse"
        },
        "SendEvent": {
         "requestType": "SendEventRequest",
         "responseType": "SendEventResponse"
        },
        "Query": {
         "requestType": "QueryRequest",
         "responseType": "QueryResponse",
         "responseStream": true
        },
        "ForceLeave": {
         "requestType": "ForceLeaveRequest",
         "responseType": "ForceLeaveResponse"
        },
        "RoundTrip": {
         "requestType": "RoundTripRequest",
         "responseType": "RoundTripResponse"
        },
        "ManageKeys": {
         "requestType": "ManageKeysRequest",
         "responseType": "ManageKeysResponse"
        },
        "Backup": {
         "requestType": "BackupRequest",
         "responseType": "BackupResponse",
         "responseStream": true
        }
       }
      },
      "Status": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "stamp": {
         "type": "string",
         "id": 2
        },
        "boot": {
         "type": "uint64",
         "id": 3
        },
        "kind": {
         "type": "string",
         "id": 4
        },
        "clusterName": {
         "type": "string",
         "id": 5,
         "protoName": "cluster_name"
        },
        "clusterId": {
         "type": "string",
         "id": 6,
         "protoName": "cluster_id"
        },
        "createdMs": {
         "type": "int64",
         "id": 7,
         "protoName": "created_ms"
        },
        "state": {
         "type": "string",
         "id": 8
        },
        "stateForMs": {
         "type": "int64",
         "id": 9,
         "protoName": "state_for_ms"
        },
        "role": {
         "type": "string",
         "id": 10
        },
        "term": {
         "type": "uint64",
         "id": 11
        },
        "leaderId": {
         "type": "string",
         "id": 12,
         "protoName": "leader_id"
        },
        "commitIndex": {
         "type": "uint64",
         "id": 13,
         "protoName": "commit_index"
        },
        "appliedIndex": {
         "type": "uint64",
         "id": 14,
         "protoName": "applied_index"
        },
        "voterCount": {
         "type": "uint32",
         "id": 15,
         "protoName": "voter_count"
        },
        "learnerCount": {
         "type": "uint32",
         "id": 16,
         "protoName": "learner_count"
        },
        "memberCount": {
         "type": "uint32",
         "id": 17,
         "protoName": "member_count"
        },
        "mapVersion": {
         "type": "uint64",
         "id": 18,
         "protoName": "map_version"
        },
        "pendingVersion": {
         "type": "uint64",
         "id": 19,
         "protoName": "pending_version"
        },
        "shardCount": {
         "type": "uint32",
         "id": 20,
         "protoName": "shard_count"
        },
        "shardsOwned": {
         "type": "uint32",
         "id": 21,
         "protoName": "shards_owned"
        },
        "holdsLease": {
         "type": "bool",
         "id": 22,
         "protoName": "holds_lease"
        },
        "waiting": {
         "type": "Waiting",
         "id": 23
        },
        "endpoints": {
         "rule": "repeated",
         "type": "Tag",
         "id": 24
        },
        "room": {
         "type": "string",
         "id": 25
        },
        "ailment": {
         "type": "string",
         "id": 26
        },
        "restartPermit": {
         "type": "RestartPermit",
         "id": 30,
         "protoName": "restart_permit"
        },
        "votersDown": {
         "type": "uint32",
         "id": 31,
         "protoName": "voters_down"
        },
        "features": {
         "rule": "repeated",
         "type": "Feature",
         "id": 32
        },
        "certificateEndsInMs": {
         "type": "int64",
         "id": 33,
         "protoName": "certificate_ends_in_ms"
        },
        "certificateIsOverdue": {
         "type": "bool",
         "id": 34,
         "protoName": "certificate_is_overdue"
        },
        "securing": {
         "type": "Securing",
         "id": 35
        },
        "authorityPhase": {
         "type": "string",
         "id": 36,
         "protoName": "authority_phase"
        },
        "authorityWaitingFor": {
         "rule": "repeated",
         "type": "string",
         "id": 37,
         "protoName": "authority_waiting_for"
        },
        "pauses": {
         "rule": "repeated",
         "type": "MovePause",
         "id": 38
        },
        "version": {
         "type": "string",
         "id": 39
        },
        "loopDelayMs": {
         "type": "double",
         "id": 40,
         "protoName": "loop_delay_ms"
        },
        "nowMs": {
         "type": "int64",
         "id": 41,
         "protoName": "now_ms"
        },
        "isRemoved": {
         "type": "bool",
         "id": 42,
         "protoName": "is_removed"
        },
        "minVoters": {
         "type": "uint32",
         "id": 43,
         "protoName": "min_voters"
        },
        "shrunkFrom": {
         "type": "uint32",
         "id": 44,
         "protoName": "shrunk_from"
        },
        "isDrained": {
         "type": "bool",
         "id": 45,
         "protoName": "is_drained"
        },
        "drainedNodes": {
         "rule": "repeated",
         "type": "string",
         "id": 46,
         "protoName": "drained_nodes"
        },
        "timing": {
         "type": "ClusterTiming",
         "id": 47
        },
        "problems": {
         "rule": "repeated",
         "type": "string",
         "id": 50
        },
        "certificateLifetimeMs": {
         "type": "uint64",
         "id": 51,
         "protoName": "certificate_lifetime_ms"
        },
        "expiringCa": {
         "type": "string",
         "id": 52,
         "protoName": "expiring_ca"
        },
        "isBesideOriginal": {
         "type": "bool",
         "id": 53,
         "protoName": "is_beside_original"
        },
        "stoppedClusterId": {
         "type": "string",
         "id": 54,
         "protoName": "stopped_cluster_id"
        }
       }
      },
      "ClusterTiming": {
       "fields": {
        "leaseMs": {
         "type": "uint32",
         "id": 1,
         "protoName": "lease_ms"
        },
        "heartbeatMs": {
         "type": "uint32",
         "id": 2,
         "protoName": "heartbeat_ms"
        },
        "electionMs": {
         "type": "uint32",
         "id": 3,
         "protoName": "election_ms"
        },
        "clockDrift": {
         "type": "double",
         "id": 4,
         "protoName": "clock_drift"
        },
        "isAdaptive": {
         "type": "bool",
         "id": 5,
         "protoName": "is_adaptive"
        },
        "cause": {
         "type": "string",
         "id": 6
        },
        "changedMs": {
         "type": "int64",
         "id": 7,
         "protoName": "changed_ms"
        }
       }
      },
      "Securing": {
       "fields": {
        "notReady": {
         "rule": "repeated",
         "type": "string",
         "id": 1,
         "protoName": "not_ready"
        }
       }
      },
      "Tag": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "value": {
         "type": "string",
         "id": 2
        }
       }
      },
      "Feature": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "since": {
         "type": "string",
         "id": 2
        },
        "isOn": {
         "type": "bool",
         "id": 3,
         "protoName": "is_on"
        },
        "lagging": {
         "rule": "repeated",
         "type": "string",
         "id": 4
        }
       }
      },
      "Waiting": {
       "fields": {
        "reason": {
         "type": "string",
         "id": 1
        },
        "nodes": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        },
        "forMs": {
         "type": "int64",
         "id": 3,
         "protoName": "for_ms"
        },
        "advice": {
         "type": "string",
         "id": 4
        },
        "remedy": {
         "type": "string",
         "id": 5
        }
       }
      },
      "Member": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "role": {
         "type": "string",
         "id": 2
        },
        "kind": {
         "type": "string",
         "id": 3
        },
        "serfState": {
         "type": "string",
         "id": 4,
         "protoName": "serf_state"
        },
        "raftState": {
         "type": "string",
         "id": 5,
         "protoName": "raft_state"
        },
        "address": {
         "type": "string",
         "id": 6
        },
        "memberId": {
         "type": "string",
         "id": 7,
         "protoName": "member_id"
        },
        "ageMs": {
         "type": "int64",
         "id": 8,
         "protoName": "age_ms"
        },
        "heardMsAgo": {
         "type": "int64",
         "id": 9,
         "protoName": "heard_ms_ago"
        },
        "tags": {
         "rule": "repeated",
         "type": "Tag",
         "id": 10
        },
        "managementAddress": {
         "type": "string",
         "id": 11,
         "protoName": "management_address"
        },
        "tagsIncomplete": {
         "type": "bool",
         "id": 12,
         "protoName": "tags_incomplete"
        },
        "isRemoved": {
         "type": "bool",
         "id": 13,
         "protoName": "is_removed"
        },
        "isDrained": {
         "type": "bool",
         "id": 14,
         "protoName": "is_drained"
        }
       }
      },
      "Members": {
       "fields": {
        "members": {
         "rule": "repeated",
         "type": "Member",
         "id": 1
        }
       }
      },
      "ShardOwner": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "boot": {
         "type": "uint64",
         "id": 2
        },
        "workerId": {
         "type": "uint32",
         "id": 3,
         "protoName": "worker_id"
        },
        "shardCount": {
         "type": "uint32",
         "id": 4,
         "protoName": "shard_count"
        }
       }
      },
      "ShardMap": {
       "fields": {
        "version": {
         "type": "uint64",
         "id": 1
        },
        "committedAt": {
         "type": "uint64",
         "id": 2,
         "protoName": "committed_at"
        },
        "shardCount": {
         "type": "uint32",
         "id": 3,
         "protoName": "shard_count"
        },
        "owners": {
         "rule": "repeated",
         "type": "ShardOwner",
         "id": 4
        },
        "ownerOf": {
         "rule": "repeated",
         "type": "uint32",
         "id": 5,
         "protoName": "owner_of"
        },
        "epochs": {
         "rule": "repeated",
         "type": "uint64",
         "id": 6
        },
        "nextShardCount": {
         "type": "uint32",
         "id": 7,
         "protoName": "next_shard_count"
        },
        "standbys": {
         "rule": "repeated",
         "type": "ShardStandbys",
         "id": 8
        },
        "packed": {
         "type": "bytes",
         "id": 9
        },
        "shardHash": {
         "type": "string",
         "id": 10,
         "protoName": "shard_hash"
        }
       }
      },
      "ShardStandbys": {
       "fields": {
        "ownerOf": {
         "rule": "repeated",
         "type": "uint32",
         "id": 1,
         "protoName": "owner_of"
        }
       }
      },
      "ShardMapDelta": {
       "fields": {
        "sinceVersion": {
         "type": "uint64",
         "id": 1,
         "protoName": "since_version"
        },
        "version": {
         "type": "uint64",
         "id": 2
        },
        "committedAt": {
         "type": "uint64",
         "id": 3,
         "protoName": "committed_at"
        },
        "removedOwners": {
         "rule": "repeated",
         "type": "uint32",
         "id": 4,
         "protoName": "removed_owners"
        },
        "addedOwners": {
         "rule": "repeated",
         "type": "ShardOwner",
         "id": 5,
         "protoName": "added_owners"
        },
        "changes": {
         "rule": "repeated",
         "type": "ShardChange",
         "id": 6
        },
        "standbyChanges": {
         "rule": "repeated",
         "type": "ShardChange",
         "id": 7,
         "protoName": "standby_changes"
        }
       }
      },
      "ShardChange": {
       "fields": {
        "epoch": {
         "type": "uint64",
         "id": 1
        },
        "gaps": {
         "rule": "repeated",
         "type": "uint32",
         "id": 2
        },
        "owners": {
         "rule": "repeated",
         "type": "uint32",
         "id": 3
        },
        "rank": {
         "type": "uint32",
         "id": 4
        }
       }
      },
      "Notice": {
       "fields": {
        "kind": {
         "type": "string",
         "id": 1
        },
        "text": {
         "type": "string",
         "id": 2
        }
       }
      },
      "WatchRequest": {
       "fields": {
        "sinceVersion": {
         "type": "uint64",
         "id": 1,
         "protoName": "since_version"
        },
        "clusterId": {
         "type": "string",
         "id": 2,
         "protoName": "cluster_id"
        },
        "deltas": {
         "type": "bool",
         "id": 3
        },
        "packed": {
         "type": "bool",
         "id": 4
        }
       }
      },
      "WatchResponse": {
       "oneofs": {
        "change": {
         "oneof": [
          "status",
          "members",
          "member",
          "memberRemoved",
          "shardMap",
          "notice",
          "synced",
          "shardMapDelta",
          "shardSettings"
         ]
        }
       },
       "fields": {
        "status": {
         "type": "Status",
         "id": 1
        },
        "members": {
         "type": "Members",
         "id": 2
        },
        "member": {
         "type": "Member",
         "id": 3
        },
        "memberRemoved": {
         "type": "string",
         "id": 4,
         "protoName": "member_removed"
        },
        "shardMap": {
         "type": "ShardMap",
         "id": 5,
         "protoName": "shard_map"
        },
        "notice": {
         "type": "Notice",
         "id": 6
        },
        "synced": {
         "type": "Synced",
         "id": 7
        },
        "shardMapDelta": {
         "type": "ShardMapDelta",
         "id": 8,
         "protoName": "shard_map_delta"
        },
        "shardSettings": {
         "type": "ShardSettings",
         "id": 9,
         "protoName": "shard_settings"
        }
       }
      },
      "Synced": {
       "fields": {}
      },
      "OwnsRequest": {
       "fields": {
        "shard": {
         "type": "uint32",
         "id": 1
        }
       }
      },
      "OwnsResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "owned": {
         "type": "bool",
         "id": 2
        },
        "epoch": {
         "type": "uint64",
         "id": 3
        },
        "valid": {
         "type": "bool",
         "id": 4
        }
       }
      },
      "GetStatusRequest": {
       "fields": {
        "probe": {
         "type": "bool",
         "id": 1
        },
        "nodeId": {
         "type": "string",
         "id": 2,
         "protoName": "node_id"
        }
       }
      },
      "GetStatusResponse": {
       "fields": {
        "status": {
         "type": "Status",
         "id": 1
        },
        "yourAddress": {
         "type": "string",
         "id": 2,
         "protoName": "your_address"
        }
       }
      },
      "ListMembersRequest": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "status": {
         "type": "string",
         "id": 2
        },
        "tags": {
         "rule": "repeated",
         "type": "Tag",
         "id": 3
        }
       }
      },
      "ListMembersResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "leaderId": {
         "type": "string",
         "id": 2,
         "protoName": "leader_id"
        },
        "members": {
         "rule": "repeated",
         "type": "Member",
         "id": 3
        }
       }
      },
      "ListEndpointsRequest": {
       "fields": {
        "filter": {
         "type": "string",
         "id": 1
        },
        "includeInactive": {
         "type": "bool",
         "id": 2,
         "protoName": "include_inactive"
        }
       }
      },
      "PublishedEndpoint": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "service": {
         "type": "string",
         "id": 2
        },
        "name": {
         "type": "string",
         "id": 3
        },
        "address": {
         "type": "string",
         "id": 4
        },
        "aliasOf": {
         "type": "string",
         "id": 5,
         "protoName": "alias_of"
        },
        "serfState": {
         "type": "string",
         "id": 6,
         "protoName": "serf_state"
        },
        "health": {
         "type": "string",
         "id": 7
        }
       }
      },
      "ListEndpointsResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "endpoints": {
         "rule": "repeated",
         "type": "PublishedEndpoint",
         "id": 2
        }
       }
      },
      "GetShardMapRequest": {
       "fields": {
        "ownersOnly": {
         "type": "bool",
         "id": 1,
         "protoName": "owners_only"
        },
        "packed": {
         "type": "bool",
         "id": 2
        }
       }
      },
      "GetShardMapResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "map": {
         "type": "ShardMap",
         "id": 2
        },
        "pendingVersion": {
         "type": "uint64",
         "id": 3,
         "protoName": "pending_version"
        },
        "settings": {
         "type": "ShardSettings",
         "id": 4
        },
        "mayBeStale": {
         "type": "bool",
         "id": 5,
         "protoName": "may_be_stale"
        }
       }
      },
      "LocateKeyRequest": {
       "oneofs": {
        "key": {
         "oneof": [
          "text",
          "data",
          "integer"
         ]
        }
       },
       "fields": {
        "text": {
         "type": "string",
         "id": 1
        },
        "data": {
         "type": "bytes",
         "id": 2
        },
        "integer": {
         "type": "string",
         "id": 3
        },
        "shardCount": {
         "type": "uint32",
         "id": 4,
         "protoName": "shard_count"
        }
       }
      },
      "LocateKeyResponse": {
       "fields": {
        "shard": {
         "type": "uint32",
         "id": 1
        },
        "shardCount": {
         "type": "uint32",
         "id": 2,
         "protoName": "shard_count"
        },
        "owner": {
         "type": "string",
         "id": 3
        },
        "epoch": {
         "type": "uint64",
         "id": 4
        },
        "mapVersion": {
         "type": "uint64",
         "id": 5,
         "protoName": "map_version"
        },
        "shardHash": {
         "type": "string",
         "id": 6,
         "protoName": "shard_hash"
        },
        "keyType": {
         "type": "string",
         "id": 7,
         "protoName": "key_type"
        },
        "mayBeStale": {
         "type": "bool",
         "id": 8,
         "protoName": "may_be_stale"
        }
       }
      },
      "ShardLoad": {
       "fields": {
        "shard": {
         "type": "uint32",
         "id": 1
        },
        "load": {
         "type": "double",
         "id": 2
        }
       }
      },
      "ReportLoadRequest": {
       "fields": {
        "loads": {
         "rule": "repeated",
         "type": "ShardLoad",
         "id": 1
        }
       }
      },
      "ReportLoadResponse": {
       "fields": {}
      },
      "GetLoadRequest": {
       "fields": {}
      },
      "GetLoadResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        },
        "state": {
         "type": "string",
         "id": 2
        },
        "nodes": {
         "rule": "repeated",
         "type": "Rate",
         "id": 3
        },
        "hottest": {
         "rule": "repeated",
         "type": "Rate",
         "id": 4
        }
       },
       "nested": {
        "Rate": {
         "fields": {
          "nodeId": {
           "type": "string",
           "id": 1,
           "protoName": "node_id"
          },
          "shard": {
           "type": "uint32",
           "id": 2
          },
          "load": {
           "type": "double",
           "id": 3
          }
         }
        }
       }
      },
      "ShardRange": {
       "fields": {
        "from": {
         "type": "uint32",
         "id": 1
        },
        "to": {
         "type": "uint32",
         "id": 2
        }
       }
      },
      "ShardRule": {
       "fields": {
        "from": {
         "type": "uint32",
         "id": 1
        },
        "to": {
         "type": "uint32",
         "id": 2
        },
        "nodeId": {
         "type": "string",
         "id": 3,
         "protoName": "node_id"
        }
       }
      },
      "ShardCost": {
       "fields": {
        "from": {
         "type": "uint32",
         "id": 1
        },
        "to": {
         "type": "uint32",
         "id": 2
        },
        "cost": {
         "type": "uint32",
         "id": 3
        }
       }
      },
      "NodeWeight": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "weight": {
         "type": "double",
         "id": 2
        }
       }
      },
      "ShardSettings": {
       "fields": {
        "version": {
         "type": "uint64",
         "id": 1
        },
        "replicas": {
         "type": "uint32",
         "id": 2
        },
        "moveCap": {
         "type": "uint32",
         "id": 3,
         "protoName": "move_cap"
        },
        "workerQuarantineMs": {
         "type": "uint64",
         "id": 4,
         "protoName": "worker_quarantine_ms"
        },
        "nodeWeights": {
         "rule": "repeated",
         "type": "NodeWeight",
         "id": 5,
         "protoName": "node_weights"
        },
        "shardCosts": {
         "rule": "repeated",
         "type": "ShardCost",
         "id": 6,
         "protoName": "shard_costs"
        },
        "pins": {
         "rule": "repeated",
         "type": "ShardRule",
         "id": 7
        },
        "avoided": {
         "rule": "repeated",
         "type": "ShardRule",
         "id": 8
        },
        "excluded": {
         "rule": "repeated",
         "type": "string",
         "id": 9
        },
        "nextShardCount": {
         "type": "uint32",
         "id": 10,
         "protoName": "next_shard_count"
        },
        "balance": {
         "type": "string",
         "id": 11
        }
       }
      },
      "ShardSettingsChange": {
       "oneofs": {
        "_replicas": {
         "oneof": [
          "replicas"
         ]
        },
        "_moveCap": {
         "oneof": [
          "moveCap"
         ]
        },
        "_workerQuarantineMs": {
         "oneof": [
          "workerQuarantineMs"
         ]
        }
       },
       "fields": {
        "replicas": {
         "type": "uint32",
         "id": 1,
         "options": {
          "proto3_optional": true
         }
        },
        "moveCap": {
         "type": "uint32",
         "id": 2,
         "protoName": "move_cap",
         "options": {
          "proto3_optional": true
         }
        },
        "workerQuarantineMs": {
         "type": "uint64",
         "id": 3,
         "protoName": "worker_quarantine_ms",
         "options": {
          "proto3_optional": true
         }
        },
        "nodeWeights": {
         "rule": "repeated",
         "type": "NodeWeight",
         "id": 4,
         "protoName": "node_weights"
        },
        "shardCosts": {
         "rule": "repeated",
         "type": "ShardCost",
         "id": 5,
         "protoName": "shard_costs"
        },
        "pin": {
         "rule": "repeated",
         "type": "ShardRule",
         "id": 6
        },
        "unpin": {
         "rule": "repeated",
         "type": "ShardRange",
         "id": 7
        },
        "avoid": {
         "rule": "repeated",
         "type": "ShardRule",
         "id": 8
        },
        "unavoid": {
         "rule": "repeated",
         "type": "ShardRule",
         "id": 9
        },
        "exclude": {
         "rule": "repeated",
         "type": "string",
         "id": 10
        },
        "include": {
         "rule": "repeated",
         "type": "string",
         "id": 11
        },
        "resize": {
         "type": "string",
         "id": 12
        },
        "resizeTo": {
         "type": "uint32",
         "id": 13,
         "protoName": "resize_to"
        },
        "balance": {
         "type": "string",
         "id": 14
        }
       }
      },
      "PlanShardsRequest": {
       "fields": {
        "without": {
         "rule": "repeated",
         "type": "string",
         "id": 1
        },
        "joined": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        },
        "change": {
         "type": "ShardSettingsChange",
         "id": 3
        }
       }
      },
      "PlannedNode": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "weight": {
         "type": "double",
         "id": 2
        },
        "zone": {
         "type": "string",
         "id": 3
        },
        "before": {
         "type": "uint32",
         "id": 4
        },
        "after": {
         "type": "uint32",
         "id": 5
        },
        "standbyBefore": {
         "type": "uint32",
         "id": 6,
         "protoName": "standby_before"
        },
        "standbyAfter": {
         "type": "uint32",
         "id": 7,
         "protoName": "standby_after"
        },
        "movesIn": {
         "type": "uint32",
         "id": 8,
         "protoName": "moves_in"
        },
        "movesOut": {
         "type": "uint32",
         "id": 9,
         "protoName": "moves_out"
        }
       }
      },
      "PlannedMoves": {
       "fields": {
        "from": {
         "type": "string",
         "id": 1
        },
        "to": {
         "type": "string",
         "id": 2
        },
        "reason": {
         "type": "string",
         "id": 3
        },
        "count": {
         "type": "uint32",
         "id": 4
        },
        "toStandby": {
         "type": "uint32",
         "id": 5,
         "protoName": "to_standby"
        },
        "examples": {
         "rule": "repeated",
         "type": "uint32",
         "id": 6
        }
       }
      },
      "PlanShardsResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        },
        "mapVersion": {
         "type": "uint64",
         "id": 2,
         "protoName": "map_version"
        },
        "shardCount": {
         "type": "uint32",
         "id": 3,
         "protoName": "shard_count"
        },
        "nextShardCount": {
         "type": "uint32",
         "id": 4,
         "protoName": "next_shard_count"
        },
        "settings": {
         "type": "ShardSettings",
         "id": 5
        },
        "nodes": {
         "rule": "repeated",
         "type": "PlannedNode",
         "id": 6
        },
        "moves": {
         "rule": "repeated",
         "type": "PlannedMoves",
         "id": 7
        },
        "moved": {
         "type": "uint32",
         "id": 8
        },
        "fewest": {
         "type": "uint32",
         "id": 9
        },
        "isFewestExact": {
         "type": "bool",
         "id": 10,
         "protoName": "is_fewest_exact"
        },
        "standbysMoved": {
         "type": "uint32",
         "id": 11,
         "protoName": "standbys_moved"
        },
        "standbysMovedForZones": {
         "type": "uint32",
         "id": 12,
         "protoName": "standbys_moved_for_zones"
        },
        "steps": {
         "type": "uint32",
         "id": 13
        },
        "notes": {
         "rule": "repeated",
         "type": "string",
         "id": 14
        }
       }
      },
      "ConfigureShardsRequest": {
       "fields": {
        "change": {
         "type": "ShardSettingsChange",
         "id": 1
        }
       }
      },
      "ConfigureShardsResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        },
        "settings": {
         "type": "ShardSettings",
         "id": 2
        },
        "warnings": {
         "rule": "repeated",
         "type": "string",
         "id": 3
        }
       }
      },
      "GetShardDistributionRequest": {
       "fields": {}
      },
      "GetShardDistributionResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "distribution": {
         "type": "bytes",
         "id": 2
        },
        "mayBeStale": {
         "type": "bool",
         "id": 3,
         "protoName": "may_be_stale"
        }
       }
      },
      "AddNodeRequest": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "AddNodeResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        }
       }
      },
      "RemoveNodeRequest": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "RemoveNodeResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        }
       }
      },
      "StepDownRequest": {
       "fields": {}
      },
      "StepDownResponse": {
       "fields": {
        "formerLeaderId": {
         "type": "string",
         "id": 1,
         "protoName": "former_leader_id"
        },
        "leaderId": {
         "type": "string",
         "id": 2,
         "protoName": "leader_id"
        }
       }
      },
      "DrainRequest": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "DrainResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "UndrainRequest": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "UndrainResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "TakeRestartPermitRequest": {
       "fields": {
        "holder": {
         "type": "string",
         "id": 1
        },
        "nodeId": {
         "type": "string",
         "id": 2,
         "protoName": "node_id"
        },
        "leaseMs": {
         "type": "uint32",
         "id": 3,
         "protoName": "lease_ms"
        }
       }
      },
      "TakeRestartPermitResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        },
        "holder": {
         "type": "string",
         "id": 2
        },
        "nodeId": {
         "type": "string",
         "id": 3,
         "protoName": "node_id"
        }
       }
      },
      "GiveRestartPermitRequest": {
       "fields": {
        "holder": {
         "type": "string",
         "id": 1
        }
       }
      },
      "GiveRestartPermitResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        }
       }
      },
      "MovePause": {
       "fields": {
        "holder": {
         "type": "string",
         "id": 1
        },
        "reason": {
         "type": "string",
         "id": 2
        },
        "endsInMs": {
         "type": "uint64",
         "id": 3,
         "protoName": "ends_in_ms"
        }
       }
      },
      "RestartPermit": {
       "fields": {
        "holder": {
         "type": "string",
         "id": 1
        },
        "nodeId": {
         "type": "string",
         "id": 2,
         "protoName": "node_id"
        },
        "leaseMs": {
         "type": "uint32",
         "id": 3,
         "protoName": "lease_ms"
        },
        "index": {
         "type": "uint64",
         "id": 4
        }
       }
      },
      "RoundTripRequest": {
       "fields": {
        "from": {
         "type": "string",
         "id": 1
        },
        "to": {
         "type": "string",
         "id": 2
        }
       }
      },
      "RoundTripResponse": {
       "fields": {
        "from": {
         "type": "string",
         "id": 1
        },
        "to": {
         "type": "string",
         "id": 2
        },
        "seconds": {
         "type": "double",
         "id": 3
        }
       }
      },
      "JoinRequest": {
       "fields": {
        "addresses": {
         "rule": "repeated",
         "type": "string",
         "id": 1
        }
       }
      },
      "JoinResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "answered": {
         "type": "uint32",
         "id": 2
        }
       }
      },
      "ManageKeysRequest": {
       "fields": {
        "operation": {
         "type": "string",
         "id": 1
        },
        "key": {
         "type": "string",
         "id": 2
        },
        "relayFactor": {
         "type": "uint32",
         "id": 3,
         "protoName": "relay_factor"
        }
       }
      },
      "KeyCount": {
       "fields": {
        "key": {
         "type": "string",
         "id": 1
        },
        "members": {
         "type": "uint32",
         "id": 2
        }
       }
      },
      "KeyMessage": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "text": {
         "type": "string",
         "id": 2
        }
       }
      },
      "ManageKeysResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "members": {
         "type": "uint32",
         "id": 2
        },
        "responses": {
         "type": "uint32",
         "id": 3
        },
        "failures": {
         "type": "uint32",
         "id": 4
        },
        "messages": {
         "rule": "repeated",
         "type": "KeyMessage",
         "id": 5
        },
        "keys": {
         "rule": "repeated",
         "type": "KeyCount",
         "id": 6
        },
        "primaryKeys": {
         "rule": "repeated",
         "type": "KeyCount",
         "id": 7,
         "protoName": "primary_keys"
        }
       }
      },
      "BackupRequest": {
       "fields": {
        "stale": {
         "type": "bool",
         "id": 1
        }
       }
      },
      "BackupResponse": {
       "fields": {
        "piece": {
         "type": "bytes",
         "id": 1
        }
       }
      },
      "SendEventRequest": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "payload": {
         "type": "bytes",
         "id": 2
        },
        "coalesce": {
         "type": "bool",
         "id": 3
        }
       }
      },
      "SendEventResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "QueryRequest": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "payload": {
         "type": "bytes",
         "id": 2
        },
        "nodes": {
         "rule": "repeated",
         "type": "string",
         "id": 3
        },
        "tags": {
         "rule": "repeated",
         "type": "Tag",
         "id": 4
        },
        "wantsAck": {
         "type": "bool",
         "id": 5,
         "protoName": "wants_ack"
        },
        "relayFactor": {
         "type": "uint32",
         "id": 6,
         "protoName": "relay_factor"
        },
        "timeoutMs": {
         "type": "uint32",
         "id": 7,
         "protoName": "timeout_ms"
        }
       }
      },
      "QueryResponse": {
       "oneofs": {
        "answer": {
         "oneof": [
          "ack",
          "response",
          "end"
         ]
        }
       },
       "fields": {
        "ack": {
         "type": "QueryAck",
         "id": 1
        },
        "response": {
         "type": "QueryAnswer",
         "id": 2
        },
        "end": {
         "type": "QueryEnd",
         "id": 3
        }
       }
      },
      "QueryAck": {
       "fields": {
        "from": {
         "type": "string",
         "id": 1
        }
       }
      },
      "QueryAnswer": {
       "fields": {
        "from": {
         "type": "string",
         "id": 1
        },
        "payload": {
         "type": "bytes",
         "id": 2
        }
       }
      },
      "QueryEnd": {
       "fields": {
        "acks": {
         "type": "uint32",
         "id": 1
        },
        "responses": {
         "type": "uint32",
         "id": 2
        }
       }
      },
      "ForceLeaveRequest": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "prune": {
         "type": "bool",
         "id": 2
        }
       }
      },
      "ForceLeaveResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "Operations": {
       "methods": {
        "ReadEvents": {
         "requestType": "ReadEventsRequest",
         "responseType": "ReadEventsResponse"
        },
        "Pause": {
         "requestType": "PauseRequest",
         "responseType": "PauseResponse"
        },
        "Resume": {
         "requestType": "ResumeRequest",
         "responseType": "ResumeResponse"
        },
        "SetTiming": {
         "requestType": "SetTimingRequest",
         "responseType": "SetTimingResponse"
        },
        "Reload": {
         "requestType": "ReloadRequest",
         "responseType": "ReloadResponse"
        },
        "ListEntities": {
         "requestType": "EntitiesRequest",
         "responseType": "EntitiesResponse"
        },
        "GetEntity": {
         "requestType": "EntitiesRequest",
         "responseType": "EntitiesResponse"
        },
        "DeleteEntity": {
         "requestType": "EntitiesRequest",
         "responseType": "EntitiesResponse"
        },
        "ListFailingAlarms": {
         "requestType": "EntitiesRequest",
         "responseType": "EntitiesResponse"
        },
        "ListTaskSets": {
         "requestType": "TasksRequest",
         "responseType": "TaskSetsResponse"
        },
        "ListTasks": {
         "requestType": "TasksRequest",
         "responseType": "TasksResponse"
        },
        "GetTask": {
         "requestType": "TasksRequest",
         "responseType": "TasksResponse"
        },
        "RestartTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "PauseTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "ResumeTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "PutTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "UpdateTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "SetTaskState": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "ResetTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "DeleteTask": {
         "requestType": "TasksRequest",
         "responseType": "TaskChangeResponse"
        },
        "ReadLocalTasks": {
         "requestType": "LocalTasksRequest",
         "responseType": "LocalTasksResponse"
        }
       }
      },
      "TasksRequest": {
       "oneofs": {
        "_revision": {
         "oneof": [
          "revision"
         ]
        }
       },
       "fields": {
        "set": {
         "type": "string",
         "id": 1
        },
        "key": {
         "type": "string",
         "id": 2
        },
        "limit": {
         "type": "uint32",
         "id": 3
        },
        "onlyFailing": {
         "type": "bool",
         "id": 4,
         "protoName": "only_failing"
        },
        "search": {
         "type": "string",
         "id": 5
        },
        "configJson": {
         "type": "string",
         "id": 6,
         "protoName": "config_json"
        },
        "withCount": {
         "type": "bool",
         "id": 7,
         "protoName": "with_count"
        },
        "stateJson": {
         "type": "string",
         "id": 8,
         "protoName": "state_json"
        },
        "revision": {
         "type": "uint64",
         "id": 9,
         "options": {
          "proto3_optional": true
         }
        }
       }
      },
      "TasksResponse": {
       "oneofs": {
        "_count": {
         "oneof": [
          "count"
         ]
        }
       },
       "fields": {
        "tasks": {
         "rule": "repeated",
         "type": "TaskInfo",
         "id": 1
        },
        "nextKey": {
         "type": "string",
         "id": 2,
         "protoName": "next_key"
        },
        "missing": {
         "rule": "repeated",
         "type": "MissingProcess",
         "id": 3
        },
        "count": {
         "type": "uint32",
         "id": 4,
         "options": {
          "proto3_optional": true
         }
        }
       }
      },
      "MissingProcess": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "reason": {
         "type": "string",
         "id": 2
        }
       }
      },
      "TaskInfo": {
       "fields": {
        "key": {
         "type": "string",
         "id": 1
        },
        "status": {
         "type": "string",
         "id": 2
        },
        "nodeId": {
         "type": "string",
         "id": 3,
         "protoName": "node_id"
        },
        "shard": {
         "type": "int32",
         "id": 4
        },
        "isFailing": {
         "type": "bool",
         "id": 5,
         "protoName": "is_failing"
        },
        "restarts": {
         "type": "uint32",
         "id": 6
        },
        "lastError": {
         "type": "string",
         "id": 7,
         "protoName": "last_error"
        },
        "token": {
         "type": "uint64",
         "id": 8
        },
        "runningMs": {
         "type": "uint64",
         "id": 9,
         "protoName": "running_ms"
        },
        "configJson": {
         "type": "string",
         "id": 10,
         "protoName": "config_json"
        },
        "stateJson": {
         "type": "string",
         "id": 11,
         "protoName": "state_json"
        },
        "configRevision": {
         "type": "uint64",
         "id": 12,
         "protoName": "config_revision"
        },
        "stateRevision": {
         "type": "uint64",
         "id": 13,
         "protoName": "state_revision"
        }
       }
      },
      "TaskSetsResponse": {
       "fields": {
        "sets": {
         "rule": "repeated",
         "type": "TaskSetSummary",
         "id": 1
        },
        "hiddenSets": {
         "type": "uint32",
         "id": 2,
         "protoName": "hidden_sets"
        }
       }
      },
      "TaskSetSummary": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "kind": {
         "type": "string",
         "id": 2
        },
        "processes": {
         "type": "uint32",
         "id": 3
        },
        "tasks": {
         "type": "uint32",
         "id": 4
        },
        "running": {
         "type": "uint32",
         "id": 5
        },
        "failing": {
         "type": "uint32",
         "id": 6
        },
        "paused": {
         "type": "uint32",
         "id": 7
        },
        "nowhere": {
         "type": "uint32",
         "id": 8
        },
        "unknown": {
         "type": "uint32",
         "id": 9
        },
        "isPaused": {
         "type": "bool",
         "id": 10,
         "protoName": "is_paused"
        },
        "missing": {
         "rule": "repeated",
         "type": "MissingProcess",
         "id": 11
        }
       }
      },
      "TaskChangeResponse": {
       "oneofs": {
        "_isStopping": {
         "oneof": [
          "isStopping"
         ]
        }
       },
       "fields": {
        "changed": {
         "type": "bool",
         "id": 1
        },
        "note": {
         "type": "string",
         "id": 2
        },
        "isStopping": {
         "type": "bool",
         "id": 3,
         "protoName": "is_stopping",
         "options": {
          "proto3_optional": true
         }
        }
       }
      },
      "LocalTasksRequest": {
       "fields": {
        "sets": {
         "rule": "repeated",
         "type": "string",
         "id": 1
        },
        "kind": {
         "type": "string",
         "id": 2
        },
        "query": {
         "type": "TasksRequest",
         "id": 3
        }
       }
      },
      "LocalTasksResponse": {
       "fields": {
        "pages": {
         "rule": "repeated",
         "type": "LocalTaskPage",
         "id": 1
        }
       }
      },
      "LocalTaskPage": {
       "oneofs": {
        "_unfinishedRuns": {
         "oneof": [
          "unfinishedRuns"
         ]
        }
       },
       "fields": {
        "isStarted": {
         "type": "bool",
         "id": 1,
         "protoName": "is_started"
        },
        "rows": {
         "rule": "repeated",
         "type": "TaskInfo",
         "id": 2
        },
        "more": {
         "type": "bool",
         "id": 3
        },
        "tasks": {
         "type": "uint32",
         "id": 4
        },
        "running": {
         "type": "uint32",
         "id": 5
        },
        "failing": {
         "type": "uint32",
         "id": 6
        },
        "paused": {
         "type": "uint32",
         "id": 7
        },
        "digest": {
         "type": "uint32",
         "id": 8
        },
        "unfinishedRuns": {
         "type": "uint32",
         "id": 9,
         "protoName": "unfinished_runs",
         "options": {
          "proto3_optional": true
         }
        }
       }
      },
      "EntitiesRequest": {
       "fields": {
        "service": {
         "type": "string",
         "id": 1
        },
        "className": {
         "type": "string",
         "id": 2,
         "protoName": "class_name"
        },
        "key": {
         "type": "string",
         "id": 3
        },
        "limit": {
         "type": "uint32",
         "id": 4
        }
       }
      },
      "EntitiesResponse": {
       "fields": {
        "entities": {
         "rule": "repeated",
         "type": "SavedEntity",
         "id": 1
        },
        "nextKey": {
         "type": "string",
         "id": 2,
         "protoName": "next_key"
        }
       }
      },
      "SavedEntity": {
       "fields": {
        "className": {
         "type": "string",
         "id": 1,
         "protoName": "class_name"
        },
        "key": {
         "type": "string",
         "id": 2
        },
        "owner": {
         "type": "string",
         "id": 3
        },
        "stateBytes": {
         "type": "uint32",
         "id": 4,
         "protoName": "state_bytes"
        },
        "stateJson": {
         "type": "string",
         "id": 5,
         "protoName": "state_json"
        },
        "alarmAtMs": {
         "type": "int64",
         "id": 6,
         "protoName": "alarm_at_ms"
        },
        "alarmFailures": {
         "type": "uint32",
         "id": 7,
         "protoName": "alarm_failures"
        },
        "alarmError": {
         "type": "string",
         "id": 8,
         "protoName": "alarm_error"
        }
       }
      },
      "PauseRequest": {
       "fields": {
        "holder": {
         "type": "string",
         "id": 1
        },
        "reason": {
         "type": "string",
         "id": 2
        },
        "forMs": {
         "type": "uint64",
         "id": 3,
         "protoName": "for_ms"
        }
       }
      },
      "PauseResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        }
       }
      },
      "ResumeRequest": {
       "fields": {
        "holder": {
         "type": "string",
         "id": 1
        }
       }
      },
      "ResumeResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        }
       }
      },
      "SetTimingRequest": {
       "fields": {
        "leaseMs": {
         "type": "uint32",
         "id": 1,
         "protoName": "lease_ms"
        },
        "heartbeatMs": {
         "type": "uint32",
         "id": 2,
         "protoName": "heartbeat_ms"
        },
        "electionMs": {
         "type": "uint32",
         "id": 3,
         "protoName": "election_ms"
        },
        "isAdaptive": {
         "type": "bool",
         "id": 4,
         "protoName": "is_adaptive"
        }
       }
      },
      "SetTimingResponse": {
       "fields": {
        "leaderId": {
         "type": "string",
         "id": 1,
         "protoName": "leader_id"
        },
        "timing": {
         "type": "ClusterTiming",
         "id": 2
        }
       }
      },
      "ReloadRequest": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        }
       }
      },
      "ReloadResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "changed": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        },
        "needsRestart": {
         "rule": "repeated",
         "type": "string",
         "id": 3,
         "protoName": "needs_restart"
        },
        "refused": {
         "rule": "repeated",
         "type": "string",
         "id": 4
        }
       }
      },
      "ReadEventsRequest": {
       "fields": {
        "sinceMs": {
         "type": "uint64",
         "id": 1,
         "protoName": "since_ms"
        },
        "kinds": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        },
        "limit": {
         "type": "uint32",
         "id": 3
        }
       }
      },
      "ReadEventsResponse": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "nowMs": {
         "type": "int64",
         "id": 2,
         "protoName": "now_ms"
        },
        "events": {
         "rule": "repeated",
         "type": "ClusterEvent",
         "id": 3
        },
        "more": {
         "type": "bool",
         "id": 4
        }
       }
      },
      "ClusterEvent": {
       "fields": {
        "atMs": {
         "type": "int64",
         "id": 1,
         "protoName": "at_ms"
        },
        "kind": {
         "type": "string",
         "id": 2
        },
        "what": {
         "type": "string",
         "id": 3
        },
        "nodeId": {
         "type": "string",
         "id": 4,
         "protoName": "node_id"
        },
        "text": {
         "type": "string",
         "id": 5
        },
        "by": {
         "type": "string",
         "id": 6
        },
        "moved": {
         "type": "uint32",
         "id": 7
        }
       }
      },
      "Ownership": {
       "methods": {
        "Own": {
         "requestType": "OwnRequest",
         "requestStream": true,
         "responseType": "OwnResponse",
         "responseStream": true
        }
       }
      },
      "OwnRequest": {
       "oneofs": {
        "kind": {
         "oneof": [
          "renew",
          "released",
          "leave",
          "load"
         ]
        }
       },
       "fields": {
        "renew": {
         "type": "OwnRenew",
         "id": 1
        },
        "released": {
         "type": "OwnReleased",
         "id": 2
        },
        "leave": {
         "type": "OwnLeave",
         "id": 3
        },
        "load": {
         "type": "OwnLoad",
         "id": 4
        }
       }
      },
      "OwnRenew": {
       "fields": {
        "sentAtMs": {
         "type": "double",
         "id": 1,
         "protoName": "sent_at_ms"
        },
        "loadingShards": {
         "type": "uint32",
         "id": 2,
         "protoName": "loading_shards"
        },
        "failingShards": {
         "type": "uint32",
         "id": 3,
         "protoName": "failing_shards"
        },
        "preparesForResize": {
         "type": "bool",
         "id": 4,
         "protoName": "prepares_for_resize"
        },
        "loadingNextShards": {
         "type": "uint32",
         "id": 5,
         "protoName": "loading_next_shards"
        }
       }
      },
      "OwnReleased": {
       "fields": {
        "groups": {
         "rule": "repeated",
         "type": "ShardGroup",
         "id": 1
        }
       }
      },
      "OwnLeave": {
       "fields": {}
      },
      "OwnLoad": {
       "fields": {
        "loads": {
         "keyType": "uint32",
         "type": "double",
         "id": 1
        }
       }
      },
      "OwnResponse": {
       "oneofs": {
        "kind": {
         "oneof": [
          "lease",
          "layout",
          "acquire",
          "release",
          "lose"
         ]
        }
       },
       "fields": {
        "lease": {
         "type": "OwnLease",
         "id": 1
        },
        "layout": {
         "type": "OwnLayout",
         "id": 2
        },
        "acquire": {
         "type": "OwnAcquire",
         "id": 3
        },
        "release": {
         "type": "OwnRelease",
         "id": 4
        },
        "lose": {
         "type": "OwnLose",
         "id": 5
        }
       }
      },
      "OwnLease": {
       "fields": {
        "sentAtMs": {
         "type": "double",
         "id": 1,
         "protoName": "sent_at_ms"
        },
        "durationMs": {
         "type": "uint32",
         "id": 2,
         "protoName": "duration_ms"
        },
        "renewAfterMs": {
         "type": "uint32",
         "id": 3,
         "protoName": "renew_after_ms"
        },
        "waitingFor": {
         "type": "string",
         "id": 4,
         "protoName": "waiting_for"
        },
        "earlyLayout": {
         "type": "OwnLayout",
         "id": 5,
         "protoName": "early_layout"
        }
       }
      },
      "OwnLayout": {
       "fields": {
        "shardCount": {
         "type": "uint32",
         "id": 1,
         "protoName": "shard_count"
        },
        "nextShardCount": {
         "type": "uint32",
         "id": 2,
         "protoName": "next_shard_count"
        },
        "shardHash": {
         "type": "string",
         "id": 3,
         "protoName": "shard_hash"
        }
       }
      },
      "OwnAcquire": {
       "fields": {
        "groups": {
         "rule": "repeated",
         "type": "ShardGroup",
         "id": 1
        }
       }
      },
      "OwnRelease": {
       "fields": {
        "groups": {
         "rule": "repeated",
         "type": "ShardGroup",
         "id": 1
        },
        "timeoutMs": {
         "type": "uint32",
         "id": 2,
         "protoName": "timeout_ms"
        },
        "version": {
         "type": "uint64",
         "id": 3
        }
       }
      },
      "OwnLose": {
       "fields": {
        "groups": {
         "rule": "repeated",
         "type": "ShardGroup",
         "id": 1
        }
       }
      },
      "ShardGroup": {
       "fields": {
        "shardCount": {
         "type": "uint32",
         "id": 1,
         "protoName": "shard_count"
        },
        "shards": {
         "rule": "repeated",
         "type": "uint32",
         "id": 2
        },
        "epoch": {
         "type": "uint64",
         "id": 3
        },
        "states": {
         "keyType": "uint32",
         "type": "bytes",
         "id": 4
        },
        "other": {
         "type": "OtherOwner",
         "id": 5
        },
        "resumed": {
         "type": "bool",
         "id": 6
        }
       }
      },
      "OtherOwner": {
       "fields": {
        "nodeId": {
         "type": "string",
         "id": 1,
         "protoName": "node_id"
        },
        "boot": {
         "type": "uint64",
         "id": 2
        },
        "epoch": {
         "type": "uint64",
         "id": 3
        }
       }
      },
      "Security": {
       "methods": {
        "IssueCertificate": {
         "requestType": "IssueCertificateRequest",
         "responseType": "IssueCertificateResponse"
        },
        "WhoAmI": {
         "requestType": "WhoAmIRequest",
         "responseType": "WhoAmIResponse"
        },
        "CreateToken": {
         "requestType": "CreateTokenRequest",
         "responseType": "CreateTokenResponse"
        },
        "ListTokens": {
         "requestType": "ListTokensRequest",
         "responseType": "ListTokensResponse"
        },
        "RevokeTokens": {
         "requestType": "RevokeTokensRequest",
         "responseType": "RevokeTokensResponse"
        },
        "ListUsers": {
         "requestType": "ListUsersRequest",
         "responseType": "ListUsersResponse"
        },
        "ChangeUser": {
         "requestType": "ChangeUserRequest",
         "responseType": "ChangeUserResponse"
        },
        "ChangeRole": {
         "requestType": "ChangeRoleRequest",
         "responseType": "ChangeRoleResponse"
        },
        "FinishSecuring": {
         "requestType": "FinishSecuringRequest",
         "responseType": "FinishSecuringResponse"
        },
        "ExchangeAuthority": {
         "requestType": "ExchangeAuthorityRequest",
         "responseType": "ExchangeAuthorityResponse"
        },
        "ReadAudit": {
         "requestType": "ReadAuditRequest",
         "responseType": "ReadAuditResponse"
        }
       }
      },
      "IssueCertificateRequest": {
       "fields": {
        "token": {
         "type": "string",
         "id": 1
        },
        "publicKey": {
         "type": "bytes",
         "id": 2,
         "protoName": "public_key"
        },
        "nodeId": {
         "type": "string",
         "id": 3,
         "protoName": "node_id"
        },
        "hosts": {
         "rule": "repeated",
         "type": "string",
         "id": 4
        },
        "clusterName": {
         "type": "string",
         "id": 5,
         "protoName": "cluster_name"
        },
        "nodeRole": {
         "type": "string",
         "id": 6,
         "protoName": "node_role"
        },
        "clusterId": {
         "type": "string",
         "id": 7,
         "protoName": "cluster_id"
        }
       }
      },
      "IssueCertificateResponse": {
       "fields": {
        "certificate": {
         "type": "string",
         "id": 1
        },
        "authorities": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        },
        "authorityKey": {
         "type": "string",
         "id": 3,
         "protoName": "authority_key"
        },
        "gossipKeys": {
         "rule": "repeated",
         "type": "bytes",
         "id": 4,
         "protoName": "gossip_keys"
        },
        "clusterName": {
         "type": "string",
         "id": 5,
         "protoName": "cluster_name"
        },
        "plainConnections": {
         "type": "string",
         "id": 6,
         "protoName": "plain_connections"
        },
        "nextAuthority": {
         "type": "string",
         "id": 7,
         "protoName": "next_authority"
        }
       }
      },
      "ExchangeAuthorityRequest": {
       "fields": {
        "exchange": {
         "type": "string",
         "id": 1
        },
        "dropsFormer": {
         "type": "bool",
         "id": 2,
         "protoName": "drops_former"
        }
       }
      },
      "ExchangeAuthorityResponse": {
       "fields": {
        "exchange": {
         "type": "string",
         "id": 1
        },
        "phase": {
         "type": "string",
         "id": 2
        },
        "waitingFor": {
         "rule": "repeated",
         "type": "string",
         "id": 3,
         "protoName": "waiting_for"
        },
        "away": {
         "rule": "repeated",
         "type": "string",
         "id": 4
        }
       }
      },
      "ListUsersRequest": {
       "fields": {}
      },
      "User": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "roles": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        },
        "hasPassword": {
         "type": "bool",
         "id": 3,
         "protoName": "has_password"
        }
       }
      },
      "Role": {
       "fields": {
        "name": {
         "type": "string",
         "id": 1
        },
        "keys": {
         "rule": "repeated",
         "type": "string",
         "id": 2
        }
       }
      },
      "ListUsersResponse": {
       "fields": {
        "users": {
         "rule": "repeated",
         "type": "User",
         "id": 1
        },
        "roles": {
         "rule": "repeated",
         "type": "Role",
         "id": 2
        }
       }
      },
      "ChangeUserRequest": {
       "fields": {
        "user": {
         "type": "string",
         "id": 1
        },
        "change": {
         "type": "string",
         "id": 2
        },
        "roles": {
         "rule": "repeated",
         "type": "string",
         "id": 3
        },
        "password": {
         "type": "string",
         "id": 4
        }
       }
      },
      "ChangeUserResponse": {
       "fields": {}
      },
      "ChangeRoleRequest": {
       "fields": {
        "role": {
         "type": "string",
         "id": 1
        },
        "change": {
         "type": "string",
         "id": 2
        },
        "key": {
         "type": "bytes",
         "id": 3
        },
        "isPrefix": {
         "type": "bool",
         "id": 4,
         "protoName": "is_prefix"
        },
        "allows": {
         "type": "string",
         "id": 5
        }
       }
      },
      "ChangeRoleResponse": {
       "fields": {}
      },
      "FinishSecuringRequest": {
       "fields": {}
      },
      "FinishSecuringResponse": {
       "fields": {}
      },
      "WhoAmIRequest": {
       "fields": {}
      },
      "WhoAmIResponse": {
       "fields": {
        "isEnforced": {
         "type": "bool",
         "id": 1,
         "protoName": "is_enforced"
        },
        "user": {
         "type": "string",
         "id": 2
        },
        "nodeId": {
         "type": "string",
         "id": 3,
         "protoName": "node_id"
        },
        "shown": {
         "type": "string",
         "id": 4
        },
        "endsInMs": {
         "type": "uint64",
         "id": 5,
         "protoName": "ends_in_ms"
        },
        "rights": {
         "rule": "repeated",
         "type": "string",
         "id": 6
        },
        "roles": {
         "rule": "repeated",
         "type": "string",
         "id": 7
        },
        "keys": {
         "rule": "repeated",
         "type": "string",
         "id": 8
        },
        "plainConnections": {
         "type": "string",
         "id": 9,
         "protoName": "plain_connections"
        }
       }
      },
      "Token": {
       "fields": {
        "id": {
         "type": "string",
         "id": 1
        },
        "nodeRole": {
         "type": "string",
         "id": 2,
         "protoName": "node_role"
        },
        "user": {
         "type": "string",
         "id": 3
        },
        "endsInMs": {
         "type": "uint64",
         "id": 4,
         "protoName": "ends_in_ms"
        },
        "isForOneUse": {
         "type": "bool",
         "id": 5,
         "protoName": "is_for_one_use"
        }
       }
      },
      "CreateTokenRequest": {
       "fields": {
        "nodeRole": {
         "type": "string",
         "id": 1,
         "protoName": "node_role"
        },
        "user": {
         "type": "string",
         "id": 2
        },
        "roles": {
         "rule": "repeated",
         "type": "string",
         "id": 3
        },
        "lastsMs": {
         "type": "uint64",
         "id": 4,
         "protoName": "lasts_ms"
        },
        "isForOneUse": {
         "type": "bool",
         "id": 5,
         "protoName": "is_for_one_use"
        }
       }
      },
      "CreateTokenResponse": {
       "fields": {
        "token": {
         "type": "string",
         "id": 1
        },
        "created": {
         "type": "Token",
         "id": 2
        }
       }
      },
      "ListTokensRequest": {
       "fields": {}
      },
      "ListTokensResponse": {
       "fields": {
        "tokens": {
         "rule": "repeated",
         "type": "Token",
         "id": 1
        }
       }
      },
      "RevokeTokensRequest": {
       "fields": {
        "id": {
         "type": "string",
         "id": 1
        }
       }
      },
      "RevokeTokensResponse": {
       "fields": {}
      },
      "ReadAuditRequest": {
       "fields": {
        "limit": {
         "type": "uint32",
         "id": 1
        }
       }
      },
      "AuditEntry": {
       "fields": {
        "ageMs": {
         "type": "uint64",
         "id": 1,
         "protoName": "age_ms"
        },
        "address": {
         "type": "string",
         "id": 2
        },
        "user": {
         "type": "string",
         "id": 3
        },
        "nodeId": {
         "type": "string",
         "id": 4,
         "protoName": "node_id"
        },
        "method": {
         "type": "string",
         "id": 5
        },
        "outcome": {
         "type": "string",
         "id": 6
        },
        "logIndex": {
         "type": "uint64",
         "id": 7,
         "protoName": "log_index"
        }
       }
      },
      "ReadAuditResponse": {
       "fields": {
        "entries": {
         "rule": "repeated",
         "type": "AuditEntry",
         "id": 1
        }
       }
      }
     }
    }
   }
  },
  "grpc": {
   "nested": {
    "health": {
     "nested": {
      "v1": {
       "options": {
        "csharp_namespace": "Grpc.Health.V1",
        "go_package": "google.golang.org/grpc/health/grpc_health_v1",
        "java_multiple_files": true,
        "java_outer_classname": "HealthProto",
        "java_package": "io.grpc.health.v1"
       },
       "nested": {
        "HealthListRequest": {
         "fields": {}
        },
        "HealthListResponse": {
         "fields": {
          "statuses": {
           "keyType": "string",
           "type": "HealthCheckResponse",
           "id": 1
          }
         }
        },
        "HealthCheckRequest": {
         "fields": {
          "service": {
           "type": "string",
           "id": 1
          }
         }
        },
        "HealthCheckResponse": {
         "fields": {
          "status": {
           "type": "ServingStatus",
           "id": 1
          }
         },
         "nested": {
          "ServingStatus": {
           "values": {
            "UNKNOWN": 0,
            "SERVING": 1,
            "NOT_SERVING": 2,
            "SERVICE_UNKNOWN": 3
           }
          }
         }
        },
        "Health": {
         "methods": {
          "Check": {
           "requestType": "HealthCheckRequest",
           "responseType": "HealthCheckResponse"
          },
          "Watch": {
           "requestType": "HealthCheckRequest",
           "responseType": "HealthCheckResponse",
           "responseStream": true
          },
          "List": {
           "requestType": "HealthListRequest",
           "responseType": "HealthListResponse"
          }
         }
        }
       }
      }
     }
    }
   }
  }
 }
};

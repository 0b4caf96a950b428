// Made from proto/ by `npm run gen`.

/** As `Root.fromJSON` of protobufjs reads it. */
export const ETCD_DEFINITIONS: object = {
 "nested": {
  "etcdserverpb": {
   "nested": {
    "KV": {
     "methods": {
      "Range": {
       "requestType": "RangeRequest",
       "responseType": "RangeResponse"
      },
      "Put": {
       "requestType": "PutRequest",
       "responseType": "PutResponse"
      },
      "DeleteRange": {
       "requestType": "DeleteRangeRequest",
       "responseType": "DeleteRangeResponse"
      },
      "Txn": {
       "requestType": "TxnRequest",
       "responseType": "TxnResponse"
      },
      "Compact": {
       "requestType": "CompactionRequest",
       "responseType": "CompactionResponse"
      }
     }
    },
    "Watch": {
     "methods": {
      "Watch": {
       "requestType": "WatchRequest",
       "requestStream": true,
       "responseType": "WatchResponse",
       "responseStream": true
      }
     }
    },
    "Lease": {
     "methods": {
      "LeaseGrant": {
       "requestType": "LeaseGrantRequest",
       "responseType": "LeaseGrantResponse"
      },
      "LeaseRevoke": {
       "requestType": "LeaseRevokeRequest",
       "responseType": "LeaseRevokeResponse"
      },
      "LeaseKeepAlive": {
       "requestType": "LeaseKeepAliveRequest",
       "requestStream": true,
       "responseType": "LeaseKeepAliveResponse",
       "responseStream": true
      },
      "LeaseTimeToLive": {
       "requestType": "LeaseTimeToLiveRequest",
       "responseType": "LeaseTimeToLiveResponse"
      },
      "LeaseLeases": {
       "requestType": "LeaseLeasesRequest",
       "responseType": "LeaseLeasesResponse"
      }
     }
    },
    "ResponseHeader": {
     "fields": {
      "clusterId": {
       "type": "uint64",
       "id": 1,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "memberId": {
       "type": "uint64",
       "id": 2,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "revision": {
       "type": "int64",
       "id": 3
      },
      "raftTerm": {
       "type": "uint64",
       "id": 4
      }
     }
    },
    "RangeRequest": {
     "fields": {
      "key": {
       "type": "bytes",
       "id": 1
      },
      "rangeEnd": {
       "type": "bytes",
       "id": 2
      },
      "limit": {
       "type": "int64",
       "id": 3
      },
      "revision": {
       "type": "int64",
       "id": 4
      },
      "sortOrder": {
       "type": "SortOrder",
       "id": 5
      },
      "sortTarget": {
       "type": "SortTarget",
       "id": 6
      },
      "serializable": {
       "type": "bool",
       "id": 7
      },
      "keysOnly": {
       "type": "bool",
       "id": 8
      },
      "countOnly": {
       "type": "bool",
       "id": 9
      },
      "minModRevision": {
       "type": "int64",
       "id": 10
      },
      "maxModRevision": {
       "type": "int64",
       "id": 11
      },
      "minCreateRevision": {
       "type": "int64",
       "id": 12
      },
      "maxCreateRevision": {
       "type": "int64",
       "id": 13
      }
     },
     "nested": {
      "SortOrder": {
       "values": {
        "NONE": 0,
        "ASCEND": 1,
        "DESCEND": 2
       }
      },
      "SortTarget": {
       "values": {
        "KEY": 0,
        "VERSION": 1,
        "CREATE": 2,
        "MOD": 3,
        "VALUE": 4
       }
      }
     }
    },
    "RangeResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "kvs": {
       "rule": "repeated",
       "type": "mvccpb.KeyValue",
       "id": 2
      },
      "more": {
       "type": "bool",
       "id": 3
      },
      "count": {
       "type": "int64",
       "id": 4
      }
     }
    },
    "PutRequest": {
     "fields": {
      "key": {
       "type": "bytes",
       "id": 1
      },
      "value": {
       "type": "bytes",
       "id": 2
      },
      "lease": {
       "type": "int64",
       "id": 3,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "prevKv": {
       "type": "bool",
       "id": 4
      },
      "ignoreValue": {
       "type": "bool",
       "id": 5
      },
      "ignoreLease": {
       "type": "bool",
       "id": 6
      }
     }
    },
    "PutResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "prevKv": {
       "type": "mvccpb.KeyValue",
       "id": 2
      }
     }
    },
    "DeleteRangeRequest": {
     "fields": {
      "key": {
       "type": "bytes",
       "id": 1
      },
      "rangeEnd": {
       "type": "bytes",
       "id": 2
      },
      "prevKv": {
       "type": "bool",
       "id": 3
      }
     }
    },
    "DeleteRangeResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "deleted": {
       "type": "int64",
       "id": 2
      },
      "prevKvs": {
       "rule": "repeated",
       "type": "mvccpb.KeyValue",
       "id": 3
      }
     }
    },
    "RequestOp": {
     "oneofs": {
      "request": {
       "oneof": [
        "requestRange",
        "requestPut",
        "requestDeleteRange",
        "requestTxn"
       ]
      }
     },
     "fields": {
      "requestRange": {
       "type": "RangeRequest",
       "id": 1
      },
      "requestPut": {
       "type": "PutRequest",
       "id": 2
      },
      "requestDeleteRange": {
       "type": "DeleteRangeRequest",
       "id": 3
      },
      "requestTxn": {
       "type": "TxnRequest",
       "id": 4
      }
     }
    },
    "ResponseOp": {
     "oneofs": {
      "response": {
       "oneof": [
        "responseRange",
        "responsePut",
        "responseDeleteRange",
        "responseTxn"
       ]
      }
     },
     "fields": {
      "responseRange": {
       "type": "RangeResponse",
       "id": 1
      },
      "responsePut": {
       "type": "PutResponse",
       "id": 2
      },
      "responseDeleteRange": {
       "type": "DeleteRangeResponse",
       "id": 3
      },
      "responseTxn": {
       "type": "TxnResponse",
       "id": 4
      }
     }
    },
    "Compare": {
     "oneofs": {
      "targetUnion": {
       "oneof": [
        "version",
        "createRevision",
        "modRevision",
        "value",
        "lease"
       ]
      }
     },
     "fields": {
      "result": {
       "type": "CompareResult",
       "id": 1
      },
      "target": {
       "type": "CompareTarget",
       "id": 2
      },
      "key": {
       "type": "bytes",
       "id": 3
      },
      "version": {
       "type": "int64",
       "id": 4
      },
      "createRevision": {
       "type": "int64",
       "id": 5
      },
      "modRevision": {
       "type": "int64",
       "id": 6
      },
      "value": {
       "type": "bytes",
       "id": 7
      },
      "lease": {
       "type": "int64",
       "id": 8,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "rangeEnd": {
       "type": "bytes",
       "id": 64
      }
     },
     "nested": {
      "CompareResult": {
       "values": {
        "EQUAL": 0,
        "GREATER": 1,
        "LESS": 2,
        "NOT_EQUAL": 3
       }
      },
      "CompareTarget": {
       "values": {
        "VERSION": 0,
        "CREATE": 1,
        "MOD": 2,
        "VALUE": 3,
        "LEASE": 4
       }
      }
     }
    },
    "TxnRequest": {
     "fields": {
      "compare": {
       "rule": "repeated",
       "type": "Compare",
       "id": 1
      },
      "success": {
       "rule": "repeated",
       "type": "RequestOp",
       "id": 2
      },
      "failure": {
       "rule": "repeated",
       "type": "RequestOp",
       "id": 3
      }
     }
    },
    "TxnResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "succeeded": {
       "type": "bool",
       "id": 2
      },
      "responses": {
       "rule": "repeated",
       "type": "ResponseOp",
       "id": 3
      }
     }
    },
    "CompactionRequest": {
     "fields": {
      "revision": {
       "type": "int64",
       "id": 1
      },
      "physical": {
       "type": "bool",
       "id": 2
      }
     }
    },
    "CompactionResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "WatchRequest": {
     "oneofs": {
      "requestUnion": {
       "oneof": [
        "createRequest",
        "cancelRequest",
        "progressRequest"
       ]
      }
     },
     "fields": {
      "createRequest": {
       "type": "WatchCreateRequest",
       "id": 1
      },
      "cancelRequest": {
       "type": "WatchCancelRequest",
       "id": 2
      },
      "progressRequest": {
       "type": "WatchProgressRequest",
       "id": 3
      }
     }
    },
    "WatchCreateRequest": {
     "fields": {
      "key": {
       "type": "bytes",
       "id": 1
      },
      "rangeEnd": {
       "type": "bytes",
       "id": 2
      },
      "startRevision": {
       "type": "int64",
       "id": 3
      },
      "progressNotify": {
       "type": "bool",
       "id": 4
      },
      "filters": {
       "rule": "repeated",
       "type": "FilterType",
       "id": 5
      },
      "prevKv": {
       "type": "bool",
       "id": 6
      },
      "watchId": {
       "type": "int64",
       "id": 7
      },
      "fragment": {
       "type": "bool",
       "id": 8
      }
     },
     "nested": {
      "FilterType": {
       "values": {
        "NOPUT": 0,
        "NODELETE": 1
       }
      }
     }
    },
    "WatchCancelRequest": {
     "fields": {
      "watchId": {
       "type": "int64",
       "id": 1
      }
     }
    },
    "WatchProgressRequest": {
     "fields": {}
    },
    "WatchResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "watchId": {
       "type": "int64",
       "id": 2
      },
      "created": {
       "type": "bool",
       "id": 3
      },
      "canceled": {
       "type": "bool",
       "id": 4
      },
      "compactRevision": {
       "type": "int64",
       "id": 5
      },
      "cancelReason": {
       "type": "string",
       "id": 6
      },
      "fragment": {
       "type": "bool",
       "id": 7
      },
      "events": {
       "rule": "repeated",
       "type": "mvccpb.Event",
       "id": 11
      }
     }
    },
    "LeaseGrantRequest": {
     "fields": {
      "TTL": {
       "type": "int64",
       "id": 1
      },
      "ID": {
       "type": "int64",
       "id": 2,
       "options": {
        "jstype": "JS_STRING"
       }
      }
     }
    },
    "LeaseGrantResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "ID": {
       "type": "int64",
       "id": 2,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "TTL": {
       "type": "int64",
       "id": 3
      },
      "error": {
       "type": "string",
       "id": 4
      }
     }
    },
    "LeaseRevokeRequest": {
     "fields": {
      "ID": {
       "type": "int64",
       "id": 1,
       "options": {
        "jstype": "JS_STRING"
       }
      }
     }
    },
    "LeaseRevokeResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "LeaseKeepAliveRequest": {
     "fields": {
      "ID": {
       "type": "int64",
       "id": 1,
       "options": {
        "jstype": "JS_STRING"
       }
      }
     }
    },
    "LeaseKeepAliveResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "ID": {
       "type": "int64",
       "id": 2,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "TTL": {
       "type": "int64",
       "id": 3
      }
     }
    },
    "LeaseTimeToLiveRequest": {
     "fields": {
      "ID": {
       "type": "int64",
       "id": 1,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "keys": {
       "type": "bool",
       "id": 2
      }
     }
    },
    "LeaseTimeToLiveResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "ID": {
       "type": "int64",
       "id": 2,
       "options": {
        "jstype": "JS_STRING"
       }
      },
      "TTL": {
       "type": "int64",
       "id": 3
      },
      "grantedTTL": {
       "type": "int64",
       "id": 4
      },
      "keys": {
       "rule": "repeated",
       "type": "bytes",
       "id": 5
      }
     }
    },
    "LeaseLeasesRequest": {
     "fields": {}
    },
    "LeaseStatus": {
     "fields": {
      "ID": {
       "type": "int64",
       "id": 1,
       "options": {
        "jstype": "JS_STRING"
       }
      }
     }
    },
    "LeaseLeasesResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "leases": {
       "rule": "repeated",
       "type": "LeaseStatus",
       "id": 2
      }
     }
    },
    "Auth": {
     "methods": {
      "AuthEnable": {
       "requestType": "AuthEnableRequest",
       "responseType": "AuthEnableResponse"
      },
      "AuthDisable": {
       "requestType": "AuthDisableRequest",
       "responseType": "AuthDisableResponse"
      },
      "AuthStatus": {
       "requestType": "AuthStatusRequest",
       "responseType": "AuthStatusResponse"
      },
      "Authenticate": {
       "requestType": "AuthenticateRequest",
       "responseType": "AuthenticateResponse"
      },
      "UserAdd": {
       "requestType": "AuthUserAddRequest",
       "responseType": "AuthUserAddResponse"
      },
      "UserGet": {
       "requestType": "AuthUserGetRequest",
       "responseType": "AuthUserGetResponse"
      },
      "UserList": {
       "requestType": "AuthUserListRequest",
       "responseType": "AuthUserListResponse"
      },
      "UserDelete": {
       "requestType": "AuthUserDeleteRequest",
       "responseType": "AuthUserDeleteResponse"
      },
      "UserChangePassword": {
       "requestType": "AuthUserChangePasswordRequest",
       "responseType": "AuthUserChangePasswordResponse"
      },
      "UserGrantRole": {
       "requestType": "AuthUserGrantRoleRequest",
       "responseType": "AuthUserGrantRoleResponse"
      },
      "UserRevokeRole": {
       "requestType": "AuthUserRevokeRoleRequest",
       "responseType": "AuthUserRevokeRoleResponse"
      },
      "RoleAdd": {
       "requestType": "AuthRoleAddRequest",
       "responseType": "AuthRoleAddResponse"
      },
      "RoleGet": {
       "requestType": "AuthRoleGetRequest",
       "responseType": "AuthRoleGetResponse"
      },
      "RoleList": {
       "requestType": "AuthRoleListRequest",
       "responseType": "AuthRoleListResponse"
      },
      "RoleDelete": {
       "requestType": "AuthRoleDeleteRequest",
       "responseType": "AuthRoleDeleteResponse"
      },
      "RoleGrantPermission": {
       "requestType": "AuthRoleGrantPermissionRequest",
       "responseType": "AuthRoleGrantPermissionResponse"
      },
      "RoleRevokePermission": {
       "requestType": "AuthRoleRevokePermissionRequest",
       "responseType": "AuthRoleRevokePermissionResponse"
      }
     }
    },
    "AuthEnableRequest": {
     "fields": {}
    },
    "AuthEnableResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthDisableRequest": {
     "fields": {}
    },
    "AuthDisableResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthStatusRequest": {
     "fields": {}
    },
    "AuthStatusResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "enabled": {
       "type": "bool",
       "id": 2
      },
      "authRevision": {
       "type": "uint64",
       "id": 3
      }
     }
    },
    "AuthenticateRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      },
      "password": {
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthenticateResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "token": {
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthUserAddRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      },
      "password": {
       "type": "string",
       "id": 2
      },
      "options": {
       "type": "authpb.UserAddOptions",
       "id": 3
      },
      "hashedPassword": {
       "type": "string",
       "id": 4
      }
     }
    },
    "AuthUserAddResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthUserGetRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      }
     }
    },
    "AuthUserGetResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "roles": {
       "rule": "repeated",
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthUserListRequest": {
     "fields": {}
    },
    "AuthUserListResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "users": {
       "rule": "repeated",
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthUserDeleteRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      }
     }
    },
    "AuthUserDeleteResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthUserChangePasswordRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      },
      "password": {
       "type": "string",
       "id": 2
      },
      "hashedPassword": {
       "type": "string",
       "id": 3
      }
     }
    },
    "AuthUserChangePasswordResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthUserGrantRoleRequest": {
     "fields": {
      "user": {
       "type": "string",
       "id": 1
      },
      "role": {
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthUserGrantRoleResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthUserRevokeRoleRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      },
      "role": {
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthUserRevokeRoleResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthRoleAddRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      }
     }
    },
    "AuthRoleAddResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthRoleGetRequest": {
     "fields": {
      "role": {
       "type": "string",
       "id": 1
      }
     }
    },
    "AuthRoleGetResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "perm": {
       "rule": "repeated",
       "type": "authpb.Permission",
       "id": 2
      }
     }
    },
    "AuthRoleListRequest": {
     "fields": {}
    },
    "AuthRoleListResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      },
      "roles": {
       "rule": "repeated",
       "type": "string",
       "id": 2
      }
     }
    },
    "AuthRoleDeleteRequest": {
     "fields": {
      "role": {
       "type": "string",
       "id": 1
      }
     }
    },
    "AuthRoleDeleteResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthRoleGrantPermissionRequest": {
     "fields": {
      "name": {
       "type": "string",
       "id": 1
      },
      "perm": {
       "type": "authpb.Permission",
       "id": 2
      }
     }
    },
    "AuthRoleGrantPermissionResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    },
    "AuthRoleRevokePermissionRequest": {
     "fields": {
      "role": {
       "type": "string",
       "id": 1
      },
      "key": {
       "type": "bytes",
       "id": 2
      },
      "rangeEnd": {
       "type": "bytes",
       "id": 3
      }
     }
    },
    "AuthRoleRevokePermissionResponse": {
     "fields": {
      "header": {
       "type": "ResponseHeader",
       "id": 1
      }
     }
    }
   }
  },
  "mvccpb": {
   "nested": {
    "KeyValue": {
     "fields": {
      "key": {
       "type": "bytes",
       "id": 1
      },
      "createRevision": {
       "type": "int64",
       "id": 2
      },
      "modRevision": {
       "type": "int64",
       "id": 3
      },
      "version": {
       "type": "int64",
       "id": 4
      },
      "value": {
       "type": "bytes",
       "id": 5
      },
      "lease": {
       "type": "int64",
       "id": 6,
       "options": {
        "jstype": "JS_STRING"
       }
      }
     }
    },
    "Event": {
     "fields": {
      "type": {
       "type": "EventType",
       "id": 1
      },
      "kv": {
       "type": "KeyValue",
       "id": 2
      },
      "prevKv": {
       "type": "KeyValue",
       "id": 3
      }
     },
     "nested": {
      "EventType": {
       "values": {
        "PUT": 0,
        "DELETE": 1
       }
      }
     }
    }
   }
  },
  "authpb": {
   "nested": {
    "UserAddOptions": {
     "fields": {
      "noPassword": {
       "type": "bool",
       "id": 1
      }
     }
    },
    "Permission": {
     "fields": {
      "permType": {
       "type": "Type",
       "id": 1
      },
      "key": {
       "type": "bytes",
       "id": 2
      },
      "rangeEnd": {
       "type": "bytes",
       "id": 3
      }
     },
     "nested": {
      "Type": {
       "values": {
        "READ": 0,
        "WRITE": 1,
        "READWRITE": 2
       }
      }
     }
    }
   }
  }
 }
};

// Runs scenarios with etcd's Go client, and prints one line per observation.
//
// Usage: go-client features|failover ENDPOINT...
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

var ctx = context.Background()

func main() {
	log.SetFlags(log.Lshortfile)
	debug.SetTraceback("all")
	time.AfterFunc(4*time.Minute, func() { log.Panic("the scenario timed out") })
	endpoints := os.Args[2:]
	if os.Args[1] == "failover" {
		failover(connect(endpoints))
		return
	}
	client := connect(endpoints[:1])
	check(client.Sync(ctx))
	found := client.Endpoints()
	sort.Strings(found)
	sort.Strings(endpoints)
	report("Sync finds all members", strings.Join(found, " ") == strings.Join(endpoints, " "))
	mutex(client)
	election(client)
	// STM reads serializably at the revision of its first read, which another member may not have reached yet.
	transfers(connect(endpoints[:1]))
	watchAndCompact(client)
	typedErrors(client)
	busyConnection(endpoints[0])
}

func connect(endpoints []string, options ...grpc.DialOption) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: options}))
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func report(name string, values ...any) {
	fmt.Println(append([]any{name + ":"}, values...)...)
}

func inParallel(count int, work func(worker int)) {
	var group sync.WaitGroup
	for i := 0; i < count; i++ {
		group.Add(1)
		go func(worker int) {
			defer group.Done()
			work(worker)
		}(i)
	}
	group.Wait()
}

func valueOf(client *clientv3.Client, key string) string {
	return string(must(client.Get(ctx, key)).Kvs[0].Value)
}

// isOwner includes a read, because etcd evaluates a transaction without operations on a possibly stale member.
func isOwner(client *clientv3.Client, lock *concurrency.Mutex) bool {
	return must(client.Txn(ctx).If(lock.IsOwner()).Then(clientv3.OpGet(lock.Key())).Commit()).Succeeded
}

func mutex(client *clientv3.Client) {
	must(client.Put(ctx, "counter", "0"))
	inParallel(5, func(int) {
		session := must(concurrency.NewSession(client))
		lock := concurrency.NewMutex(session, "lock")
		for i := 0; i < 10; i++ {
			check(lock.Lock(ctx))
			must(client.Put(ctx, "counter", strconv.Itoa(must(strconv.Atoi(valueOf(client, "counter")))+1)))
			check(lock.Unlock(ctx))
		}
		check(session.Close())
	})
	report("increments under a mutex", valueOf(client, "counter"))

	abandoned := must(concurrency.NewSession(client, concurrency.WithTTL(5)))
	first := concurrency.NewMutex(abandoned, "lock")
	check(first.Lock(ctx))
	abandoned.Orphan()
	check(concurrency.NewMutex(must(concurrency.NewSession(client)), "lock").Lock(ctx))
	report("an expired session still owns its lock", isOwner(client, first))
}

func election(client *clientv3.Client) {
	candidate := func() *concurrency.Election {
		return concurrency.NewElection(must(concurrency.NewSession(client)), "election")
	}
	first, second := candidate(), candidate()
	check(first.Campaign(ctx, "first"))
	observed := candidate().Observe(ctx)
	next := func() string { return string((<-observed).Kvs[0].Value) }
	leaders := []string{next()}
	go func() { check(second.Campaign(ctx, "second")) }()
	check(first.Proclaim(ctx, "first again"))
	leaders = append(leaders, next())
	check(first.Resign(ctx))
	report("observed leaders", strings.Join(append(leaders, next()), ", "))
}

func transfers(client *clientv3.Client) {
	accounts := []string{"account/a", "account/b", "account/c"}
	for _, account := range accounts {
		must(client.Put(ctx, account, "100"))
	}
	inParallel(4, func(worker int) {
		for i := 0; i < 10; i++ {
			must(concurrency.NewSTM(client, func(stm concurrency.STM) error {
				for account, change := range map[string]int{accounts[worker%3]: -1, accounts[(worker+1)%3]: 1} {
					stm.Put(account, strconv.Itoa(must(strconv.Atoi(stm.Get(account)))+change))
				}
				return nil
			}))
		}
	})
	report("balances after STM transfers", valueOf(client, accounts[0]), valueOf(client, accounts[1]), valueOf(client, accounts[2]))
}

func watchAndCompact(client *clientv3.Client) {
	start := must(client.Put(ctx, "watched", "1")).Header.Revision
	must(client.Put(ctx, "watched", "2"))
	end := must(client.Delete(ctx, "watched")).Header.Revision
	watchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := client.Watch(watchCtx, "watched", clientv3.WithRev(start+1), clientv3.WithPrevKV())
	var events []string
	for len(events) < 2 {
		for _, event := range (<-watch).Events {
			events = append(events, fmt.Sprintf("%s after %s", event.Type, event.PrevKv.Value))
		}
	}
	report("replayed events", strings.Join(events, ", "))
	must(client.Compact(ctx, end))
	// A linearizable read ensures that a member has applied the compaction.
	single := connect(client.Endpoints()[:1])
	must(single.Get(ctx, "watched"))
	response := <-single.Watch(watchCtx, "watched", clientv3.WithRev(start))
	report("a watch below the compaction", response.Err() == rpctypes.ErrCompacted, response.CompactRevision == end)
}

// The client recognizes an error by its exact text, and returns the matching variable.
func typedErrors(client *clientv3.Client) {
	tooMany := make([]clientv3.Op, 129)
	for i := range tooMany {
		tooMany[i] = clientv3.OpPut(strconv.Itoa(i), "")
	}
	is := func(expected error, op clientv3.Op) {
		_, err := client.Do(ctx, op)
		report(expected.Error(), err == expected)
	}
	is(rpctypes.ErrCompacted, clientv3.OpGet("a", clientv3.WithRev(1)))
	is(rpctypes.ErrFutureRev, clientv3.OpGet("a", clientv3.WithRev(1<<62)))
	is(rpctypes.ErrEmptyKey, clientv3.OpPut("", ""))
	is(rpctypes.ErrLeaseNotFound, clientv3.OpPut("a", "", clientv3.WithLease(1)))
	is(rpctypes.ErrKeyNotFound, clientv3.OpPut("a", "", clientv3.WithIgnoreValue()))
	is(rpctypes.ErrRequestTooLarge, clientv3.OpPut("a", strings.Repeat("x", 1_700_000)))
	is(rpctypes.ErrTooManyOps, clientv3.OpTxn(nil, tooMany, nil))
	is(rpctypes.ErrDuplicateKey, clientv3.OpTxn(nil, []clientv3.Op{tooMany[0], tooMany[0]}, nil))
	_, err := client.KeepAliveOnce(ctx, 1)
	report("renewing an unknown lease", err == rpctypes.ErrLeaseNotFound)
}

// KeepAliveOnce cancels a stream for every call, and the reads queue more data than the flow control window allows.
func busyConnection(endpoint string) {
	var dials, renewals, bytes int64
	client := connect([]string{endpoint}, grpc.WithContextDialer(func(dialCtx context.Context, _ string) (net.Conn, error) {
		atomic.AddInt64(&dials, 1)
		return (&net.Dialer{}).DialContext(dialCtx, "tcp", strings.TrimPrefix(endpoint, "http://"))
	}))
	watch := client.Watch(ctx, "done", clientv3.WithCreatedNotify())
	<-watch
	lease := must(client.Grant(ctx, 600)).ID
	inParallel(20, func(int) {
		for i := 0; i < 150; i++ {
			if must(client.KeepAliveOnce(ctx, lease)).TTL == 600 {
				atomic.AddInt64(&renewals, 1)
			}
		}
	})
	for _, key := range []string{"large/1", "large/2"} {
		must(client.Put(ctx, key, strings.Repeat("x", 1_000_000)))
	}
	inParallel(60, func(int) {
		for _, kv := range must(client.Get(ctx, "large/", clientv3.WithPrefix())).Kvs {
			atomic.AddInt64(&bytes, int64(len(kv.Value)))
		}
	})
	must(client.Put(ctx, "done", ""))
	report("renewals, bytes read, events, connections", renewals, bytes, len((<-watch).Events), dials)
}

// Writes until the Raft term has changed. The test kills the leader when this prints "writing".
func failover(client *clientv3.Client) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(30)))
	lock := concurrency.NewMutex(session, "held")
	check(lock.Lock(ctx))
	first := must(client.Put(ctx, "log/start", "")).Header
	watch := client.Watch(ctx, "log/", clientv3.WithPrefix(), clientv3.WithRev(first.Revision))
	fmt.Println("writing")
	var acknowledged []string
	var last int64
	for i, afterwards := 0, 0; afterwards < 20; i++ {
		key := fmt.Sprint("log/", i)
		putCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		response, err := client.Put(putCtx, key, "")
		cancel()
		if err == nil {
			acknowledged, last = append(acknowledged, key), response.Header.Revision
			if response.Header.RaftTerm > first.RaftTerm {
				afterwards++
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	seen := map[string]bool{}
	gaps, lost := 0, 0
	for next := first.Revision; next <= last; {
		response := <-watch
		check(response.Err())
		for _, event := range response.Events {
			if event.Kv.ModRevision != next {
				gaps++
			}
			seen[string(event.Kv.Key)], next = true, event.Kv.ModRevision+1
		}
	}
	for _, key := range acknowledged {
		if !seen[key] {
			lost++
		}
	}
	report("lost writes, watch gaps", lost, gaps)
	report("the lock is still held", isOwner(client, lock))
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

// There are few keys, so that requests collide. Some are prefixes of others, and some contain the boundary bytes 0x00 and 0xff.
var keys = []string{"a", "a\x00", "a/", "a/b", "a/b/c", "a/c", "b", "b\xff", "b\xff\xff", "c", "d/1", "d/2", "d/3", "\x00", "\xff", "\xff\xff"}

// The number of additional keys, for long range responses.
const manyKeys = 40

var leases = []int64{1, 2, 3, 4, 0x7fffffffffffffff, -9}

// draws generates random requests. Most have an effect, and some are invalid.
type draws struct {
	*rand.Rand
	now, compacted int64 // revisions
	awaited        int64 // the highest start revision of any watch
	hasUsers       bool
	isIgnoring     bool // puts may set IgnoreValue or IgnoreLease; see remove
}

func one[T any](d *draws, of ...T) T {
	return of[d.IntN(len(of))]
}

// rarely returns its argument once in n calls on average, and the zero value otherwise.
func rarely[T any](d *draws, n int, what T) T {
	if d.IntN(n) == 0 {
		return what
	}
	var nothing T
	return nothing
}

// kinds is a list of request generators with their relative frequencies.
type kinds []struct {
	weight int
	draw   func(d *draws) []call
}

var readings = kinds{
	{40, func(d *draws) []call { return just("KV/Range", d.get(), &pb.RangeResponse{}) }},
	{6, func(d *draws) []call {
		request := d.get()
		if d.IntN(10) > 0 { // otherwise the request may be rejected for its sort order
			request.SortOrder = pb.RangeRequest_NONE
		}
		if request.SortOrder == pb.RangeRequest_NONE { // etcd would sort each chunk separately, and so repeat and omit keys
			request.SortTarget = pb.RangeRequest_KEY
		}
		if d.IntN(10) > 0 { // otherwise the request may be rejected for its revision filters
			request.MinModRevision, request.MaxModRevision, request.MinCreateRevision, request.MaxCreateRevision = 0, 0, 0, 0
		}
		return streamed("KV/RangeStream", request, &pb.RangeStreamResponse{})
	}},
	{2, func(d *draws) []call {
		return streamed("Lease/LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: one(d, leases...)}, &pb.LeaseKeepAliveResponse{})
	}},
	{4, func(d *draws) []call {
		request := &pb.LeaseTimeToLiveRequest{ID: one(d, leases...), Keys: d.IntN(2) == 0}
		return just("Lease/LeaseTimeToLive", request, &pb.LeaseTimeToLiveResponse{})
	}},
	{1, func(*draws) []call {
		return just("Lease/LeaseLeases", &pb.LeaseLeasesRequest{}, &pb.LeaseLeasesResponse{})
	}},
}

var changes = kinds{
	{30, func(d *draws) []call { return just("KV/Put", d.put(), &pb.PutResponse{}) }},
	{6, func(d *draws) []call { return just("KV/DeleteRange", d.remove(), &pb.DeleteRangeResponse{}) }},
	{25, func(d *draws) []call { return just("KV/Txn", d.txn(3), &pb.TxnResponse{}) }},
	{1, func(d *draws) []call {
		request := &pb.CompactionRequest{Revision: d.compacted + d.Int64N(d.now-d.compacted+3) - 1, Physical: d.IntN(2) == 0}
		return append(d.settle(), just("KV/Compact", request, &pb.CompactionResponse{})...)
	}},
	{4, func(d *draws) []call {
		return d.watching(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: d.watch()}})
	}},
	{2, func(d *draws) []call {
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: d.Int64N(9)}}}
		return append(d.settle(), d.watching(request)...)
	}},
	{5, (*draws).grant},
	{1, (*draws).large},
	{2, func(d *draws) []call {
		return just("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: one(d, leases...)}, &pb.LeaseRevokeResponse{})
	}},
}

// isReading reports whether a step is read-only. Such steps come in runs, so that they can be sent concurrently.
func isReading(step int) bool { return step%20 >= 4 }

// draw generates the requests of a step.
func (d *draws) draw(step int) []call {
	from := map[bool]kinds{true: readings, false: changes}[isReading(step)]
	if d.hasUsers {
		from = map[bool]kinds{true: userReadings, false: userChanges}[isReading(step)]
	}
	total := 0
	for _, kind := range from {
		total += kind.weight
	}
	at := d.IntN(total)
	d.isIgnoring = d.IntN(2) == 0
	for _, kind := range from {
		if at -= kind.weight; at < 0 {
			calls, who := kind.draw(d), ""
			if d.hasUsers {
				who = d.who()
			}
			for i := range calls {
				calls[i].step = step
				if calls[i].who == "" {
					calls[i].who = who
				}
			}
			return calls
		}
	}
	panic("weights")
}

// kind returns one of n valid enum values, or rarely an unknown one.
func (d *draws) kind(n int) int { return d.IntN(n) + rarely(d, 100, n) }

func (d *draws) key() []byte {
	if d.IntN(3) == 0 {
		return fmt.Appendf(nil, "d/%02d", d.IntN(manyKeys))
	}
	return []byte(rarely(d, 200, "") + one(d, keys...))[rarely(d, 500, 1):]
}

// span returns a random key range, but never an empty one in rounds with users. An empty range reads and changes nothing, yet the servers
// authorize it differently: etcd requires permission for the start key, and raftd for the keys inside the range.
func (d *draws) span() (key, end []byte) {
	key, end = d.anySpan()
	if d.hasUsers && len(end) > 0 && string(end) != "\x00" && bytes.Compare(key, end) >= 0 {
		return key, nil
	}
	return key, end
}

// anySpan returns a key and a range end: a single key, a prefix, an open-ended range, or two keys in either order.
func (d *draws) anySpan() (key, end []byte) {
	key = d.key()
	switch d.IntN(8) {
	case 0, 1, 2:
		return key, nil
	case 3:
		return key, []byte{0}
	case 4:
		return []byte{0}, []byte{0}
	case 5:
		return key, []byte(clientv3.GetPrefixRangeEnd(string(key)))
	default:
		return key, d.key()
	}
}

// revision mostly returns 0, the current revision. Otherwise it returns a recent, a retained, a boundary or an invalid one.
func (d *draws) revision() int64 {
	switch d.IntN(12) {
	case 0, 1:
		return max(d.now-d.Int64N(30), 0)
	case 2:
		return d.compacted + d.Int64N(d.now-d.compacted+1)
	case 3:
		return one(d, d.now+1, d.now, d.compacted, d.compacted-1, d.compacted+1, -1, math.MaxInt64, math.MinInt64)
	}
	return 0
}

func (d *draws) get() *pb.RangeRequest {
	key, end := d.span()
	request := &pb.RangeRequest{
		Key: key, RangeEnd: end, Revision: d.revision(), Limit: rarely(d, 3, d.Int64N(6)), Serializable: d.IntN(4) == 0,
		KeysOnly: d.IntN(6) == 0, CountOnly: d.IntN(8) == 0,
		SortOrder: rarely(d, 3, pb.RangeRequest_SortOrder(d.kind(3))), SortTarget: rarely(d, 3, pb.RangeRequest_SortTarget(d.kind(5))),
	}
	for _, bound := range []*int64{&request.MinModRevision, &request.MaxModRevision, &request.MinCreateRevision, &request.MaxCreateRevision} {
		*bound = rarely(d, 12, max(d.now-d.Int64N(40), -1))
	}
	return request
}

func (d *draws) value() []byte {
	switch d.IntN(20) {
	case 0:
		return bytes.Repeat([]byte{byte(d.IntN(256))}, d.IntN(3000))
	case 1, 2:
		return nil
	}
	return []byte{'0' + byte(d.IntN(10))}
}

func (d *draws) put() *pb.PutRequest {
	request := &pb.PutRequest{
		Key: d.key(), Value: d.value(), Lease: rarely(d, 8, one(d, leases...)), PrevKv: d.IntN(3) == 0,
		IgnoreValue: d.isIgnoring && d.IntN(12) == 0, IgnoreLease: d.isIgnoring && d.IntN(12) == 0,
	}
	if request.IgnoreValue && d.IntN(8) > 0 {
		request.Value = nil
	}
	if request.IgnoreLease && d.IntN(8) > 0 {
		request.Lease = 0
	}
	return request
}

func (d *draws) remove() *pb.DeleteRangeRequest {
	key, end := d.span()
	// Most deletes remove one key, or the store would stay almost empty. With isIgnoring there are no open-ended deletes: etcd crashes if a
	// put with IgnoreValue or IgnoreLease follows such a delete of its key in the same transaction.
	if d.IntN(3) > 0 || d.isIgnoring && string(end) == "\x00" {
		end = nil
	}
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: d.IntN(2) == 0}
}

// comparison uses only valid targets and operators: raftd rejects unknown ones, while etcd evaluates them without an error.
func (d *draws) comparison() *pb.Compare {
	key, end := d.span()
	c := &pb.Compare{Key: key, Target: pb.Compare_CompareTarget(d.IntN(5)), Result: pb.Compare_CompareResult(d.IntN(4))}
	if d.IntN(2) == 0 {
		c.RangeEnd = end
	}
	revision := max(d.now-d.Int64N(30), 0)
	switch d.IntN(20) {
	case 0: // the operand is missing; in case 1 it may not match the target
	case 1:
		c.TargetUnion = &pb.Compare_Version{Version: d.Int64N(3)}
	default:
		switch c.Target {
		case pb.Compare_VERSION:
			c.TargetUnion = &pb.Compare_Version{Version: d.Int64N(4)}
		case pb.Compare_CREATE:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: revision}
		case pb.Compare_MOD:
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: revision}
		case pb.Compare_VALUE:
			c.TargetUnion = &pb.Compare_Value{Value: d.value()}
		case pb.Compare_LEASE:
			c.TargetUnion = &pb.Compare_Lease{Lease: rarely(d, 2, one(d, leases...))}
		}
	}
	return c
}

func (d *draws) operations(depth int) []*pb.RequestOp {
	list := make([]*pb.RequestOp, rarely(d, 300, 126)+d.IntN(4))
	for i := range list {
		switch n := d.IntN(20); {
		case n < 7:
			list[i] = putOp(d.put())
		case n < 13:
			list[i] = rangeOp(d.get())
		case n < 16:
			list[i] = &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: d.remove()}}
		case depth > 1:
			list[i] = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: d.txn(depth - 1)}}
		default:
			list[i] = rarely(d, 10, &pb.RequestOp{})
			if list[i] == nil {
				list[i] = rangeOp(d.get())
			}
		}
	}
	return list
}

func (d *draws) txn(depth int) *pb.TxnRequest {
	request := txnOf(nil, d.operations(depth), d.operations(depth))
	for range d.IntN(3) {
		request.Compare = append(request.Compare, d.comparison())
	}
	return request
}

func (d *draws) watch() *pb.WatchCreateRequest {
	key, end := d.span()
	latest := d.now + 2
	if d.hasUsers {
		latest = d.now
	}
	request := &pb.WatchCreateRequest{
		Key: key, RangeEnd: end, StartRevision: min(d.revision(), latest), PrevKv: d.IntN(2) == 0, Fragment: d.IntN(4) == 0,
		WatchId: rarely(d, 4, d.Int64N(9)),
	}
	for _, filter := range []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE} {
		if d.IntN(8) == 0 {
			request.Filters = append(request.Filters, filter)
		}
	}
	return request
}

// large makes a watch receive more events than fit in one response, and then deletes the key.
func (d *draws) large() (calls []call) {
	begun := d.now + 1
	for range 5 {
		request := &pb.PutRequest{Key: []byte("large"), Value: bytes.Repeat([]byte{'0' + byte(d.IntN(10))}, 500000)}
		calls = append(calls, just("KV/Put", request, &pb.PutResponse{})...)
	}
	watch := &pb.WatchCreateRequest{Key: []byte("large"), StartRevision: begun, Fragment: true}
	calls = append(calls, d.watching(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: watch}})...)
	return append(calls, just("KV/DeleteRange", &pb.DeleteRangeRequest{Key: []byte("large")}, &pb.DeleteRangeResponse{})...)
}

func (d *draws) watching(request *pb.WatchRequest) []call {
	return []call{{method: "/etcdserverpb.Watch/Watch", request: request, revision: d.compacted}}
}

// settle lets all watches receive their pending events, before a compaction or a cancellation. The first put creates a new revision, so
// that no earlier progress notification can match. Further puts reach the highest start revision of any watch.
func (d *draws) settle() (calls []call) {
	if d.hasUsers {
		return nil // see lookBack
	}
	until := max(d.now+1, d.awaited)
	for range until - d.now {
		calls = append(calls, just("KV/Put", &pb.PutRequest{Key: []byte("a")}, &pb.PutResponse{})...)
	}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	return append(calls, call{method: "/etcdserverpb.Watch/Watch", request: request, revision: until})
}

// grant uses TTLs so long that no lease expires, and spaced so that no two expire together. A short lease is revoked at once.
func (d *draws) grant() []call {
	request := &pb.LeaseGrantRequest{ID: one(d, leases...), TTL: 10000 + 100*d.Int64N(1000000)}
	calls := just("Lease/LeaseGrant", request, &pb.LeaseGrantResponse{})
	switch d.IntN(20) {
	case 0:
		request.TTL = one[int64](d, 0, -1, 1, math.MinInt64)
		return append(calls, just("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: request.ID}, &pb.LeaseRevokeResponse{})...)
	case 1:
		request.TTL = one[int64](d, 9000000000, 9000000001, math.MaxInt64)
	}
	return calls
}

func streamed(method string, request, response proto.Message) []call {
	calls := just(method, request, response)
	calls[0].isStreamed = true
	return calls
}

func just(method string, request, response proto.Message) []call {
	return []call{{method: "/etcdserverpb." + method, request: request, response: response}}
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// differences lists what may differ between the responses of two equivalent servers. Everything else is compared byte for byte.
var differences = []struct {
	reason string
	hide   func(request, response proto.Message)
}{
	{"each server has its ids, and its own elections", func(_, response proto.Message) {
		if r, ok := response.(*pb.RangeStreamResponse); ok && r.RangeResponse != nil {
			response = r.RangeResponse
		}
		if r, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok && r.GetHeader() != nil {
			r.GetHeader().ClusterId, r.GetHeader().MemberId, r.GetHeader().RaftTerm = 0, 0, 0
		}
	}},
	{"what is left of a lease is told in whole seconds, and a second may end between two answers", func(_, response proto.Message) {
		if r, ok := response.(*pb.LeaseTimeToLiveResponse); ok && r.TTL > 0 {
			r.TTL = r.GrantedTTL
		}
	}},
	{"etcd tells no revision beside the one that is still there", func(_, response proto.Message) {
		if r, ok := response.(*pb.WatchResponse); ok && r.CompactRevision != 0 {
			r.Header.Revision = 0
		}
	}},
	{"tokens are random", func(_, response proto.Message) {
		if r, ok := response.(*pb.AuthenticateResponse); ok && r.Token != "" {
			r.Token = "random"
		}
	}},
	{"the keys of a lease have no order", func(_, response proto.Message) {
		if r, ok := response.(*pb.LeaseTimeToLiveResponse); ok {
			slices.SortFunc(r.Keys, bytes.Compare)
		}
	}},
	{"keys that are equal in what they are sorted by have no order: raftd leaves them in that of their names, and etcd does up to 12 of them", hideTies},
}

// excuses lists the cases in which only one server may reject a request, or the two may return different errors. "" means no error.
var excuses = []struct {
	reason  string
	isValid func(c call, etcd, raftd string) bool
}{
	{"raftd judges who asks, and then what he asks for", func(_ call, etcd, raftd string) bool {
		return etcd != "" && slices.Contains(denials, raftd)
	}},
	{"who asks for nothing, in a transaction without keys, needs a name all the same", func(c call, etcd, raftd string) bool {
		txn, ok := c.request.(*pb.TxnRequest)
		return ok && isIdle(txn) && etcd == "" && raftd == noName
	}},
	{"whether there are users is told to everybody, whatever he shows", func(c call, etcd, raftd string) bool {
		_, ok := c.request.(*pb.AuthStatusRequest)
		return ok && etcd == badToken && raftd == ""
	}},
}

const (
	noName   = "InvalidArgument: etcdserver: user name is empty"
	badToken = "Unauthenticated: etcdserver: invalid auth token"
)

var denials = []string{noName, badToken, "PermissionDenied: etcdserver: permission denied"}

func isIdle(txn *pb.TxnRequest) bool {
	hasWork := func(op *pb.RequestOp) bool { return op.GetRequestTxn() == nil || !isIdle(op.GetRequestTxn()) }
	return len(txn.Compare) == 0 && !slices.ContainsFunc(txn.Success, hasWork) && !slices.ContainsFunc(txn.Failure, hasWork)
}

// How many responses each difference has changed, and how many each excuse has accepted.
var (
	differenceUses = make([]atomic.Int64, len(differences))
	excuseUses     = make([]atomic.Int64, len(excuses))
)

// printUses writes the lines that test_compare.py reads.
func printUses() {
	for i, difference := range differences {
		fmt.Println("tolerated", differenceUses[i].Load(), difference.reason)
	}
	for i, excuse := range excuses {
		fmt.Println("tolerated", excuseUses[i].Load(), excuse.reason)
	}
}

func hideDifferences(request, response proto.Message) {
	for i, difference := range differences {
		before := proto.Clone(response)
		difference.hide(request, response)
		if !proto.Equal(before, response) {
			differenceUses[i].Add(1)
		}
	}
}

func isExcused(c call, etcd, raftd answer) bool {
	for i, excuse := range excuses {
		if excuse.isValid(c, etcd.refusal(), raftd.refusal()) {
			excuseUses[i].Add(1)
			return true
		}
	}
	return false
}

const sortedStably = 12

// hideTies orders keys with equal sort values by name. If the limit may have cut the last group of ties, that group is blanked, because
// either server may return any of its keys.
func hideTies(request, response proto.Message) {
	if txn, ok := response.(*pb.TxnResponse); ok {
		branch := request.(*pb.TxnRequest).Failure
		if txn.Succeeded {
			branch = request.(*pb.TxnRequest).Success
		}
		for i, op := range txn.Responses {
			if r := op.GetResponseRange(); r != nil {
				hideTies(branch[i].GetRequestRange(), r)
			} else if r := op.GetResponseTxn(); r != nil {
				hideTies(branch[i].GetRequestTxn(), r)
			}
		}
		return
	}
	ranged, ok := response.(*pb.RangeResponse)
	if !ok || ranged.Count <= sortedStably || request.(*pb.RangeRequest).SortTarget == pb.RangeRequest_KEY {
		return
	}
	column := map[pb.RangeRequest_SortTarget]func(kv *mvccpb.KeyValue) string{
		pb.RangeRequest_VERSION: func(kv *mvccpb.KeyValue) string { return fmt.Sprint(kv.Version) },
		pb.RangeRequest_CREATE:  func(kv *mvccpb.KeyValue) string { return fmt.Sprint(kv.CreateRevision) },
		pb.RangeRequest_MOD:     func(kv *mvccpb.KeyValue) string { return fmt.Sprint(kv.ModRevision) },
		pb.RangeRequest_VALUE:   func(kv *mvccpb.KeyValue) string { return string(kv.Value) },
	}[request.(*pb.RangeRequest).SortTarget]
	for rest := ranged.Kvs; len(rest) > 0; {
		n := 1
		for n < len(rest) && column(rest[n]) == column(rest[0]) {
			n++
		}
		slices.SortFunc(rest[:n], func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
		if n == len(rest) && ranged.More {
			clear(rest)
		}
		rest = rest[n:]
	}
}

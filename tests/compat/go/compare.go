// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
)

// The timeout is generous because other tests run in parallel. Only a failure reaches it.
const patience = callTimeout

// call is one request and the type of its response.
type call struct {
	step              int
	who               string // the user that sends it
	method            string
	request, response proto.Message
	isStreamed        bool  // the response is a stream of messages
	revision          int64 // for requests on the watch stream: see follower.ask
}

func (c call) String() string {
	who := ""
	if c.who != "" {
		who = c.who + " asks "
	}
	return fmt.Sprintf("%s%s {%s}", who, c.method, words(c.request))
}

func words(message proto.Message) string {
	// prototext randomly inserts extra spaces, to keep callers from relying on its output.
	return strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(message)), " ")
}

// answer holds either an error or the responses, with the fields that may differ normalized.
type answer struct {
	responses []proto.Message
	err       error
}

func (a answer) refusal() string {
	if a.err == nil {
		return ""
	}
	return failure(a.err)
}

func (a answer) String() string {
	if a.err != nil {
		return a.refusal()
	}
	all := make([]string, len(a.responses))
	for i, response := range a.responses {
		all[i] = "{" + words(response) + "}"
	}
	return strings.Join(all, " ")
}

func (a answer) equals(b answer) bool {
	if a.err != nil || b.err != nil {
		return a.refusal() == b.refusal()
	}
	return slices.EqualFunc(a.responses, b.responses, func(a, b proto.Message) bool { return proto.Equal(a, b) })
}

// asked is one of the two servers under comparison.
type asked struct {
	*session
	watches *follower         // nil in rounds with users, because a stream belongs to one user
	tokens  map[string]string // of users that have logged in
}

func (s *asked) ask(c call) (a answer) {
	request, isWatch := c.request.(*pb.WatchRequest)
	switch {
	case isWatch && s.watches != nil:
		a.responses, a.err = s.watches.ask(request, c.revision)
	case isWatch:
		a.responses, a.err = s.lookBack(request.GetCreateRequest(), c.revision, s.tokens[c.who])
	default:
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if token, ok := s.tokens[c.who]; ok {
			ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
		}
		response := c.response.ProtoReflect().New().Interface()
		a.responses = []proto.Message{response}
		if c.isStreamed {
			a.err = s.stream(ctx, c, response)
		} else {
			a.err = s.conn.Invoke(ctx, c.method, c.request, response)
		}
	}
	if a.err != nil {
		return a
	}
	if request, ok := c.request.(*pb.AuthenticateRequest); ok {
		s.tokens[request.Name] = a.responses[0].(*pb.AuthenticateResponse).Token
	}
	for _, response := range a.responses {
		hideDifferences(c.request, response)
	}
	return a
}

// stream merges the messages of a streamed response, because each server may split it differently.
func (s *asked) stream(ctx context.Context, c call, whole proto.Message) error {
	stream, err := s.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, c.method)
	if err != nil {
		return err
	}
	if err = stream.SendMsg(c.request); err != nil {
		return err
	}
	if err = stream.CloseSend(); err != nil {
		return err
	}
	for {
		piece := c.response.ProtoReflect().New().Interface()
		if err = stream.RecvMsg(piece); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		proto.Merge(whole, piece)
	}
}

// pair holds etcd and raftd, which receive the same requests, and what is known of their common state.
type pair struct {
	etcd, raftd *asked
	draws       // of the current step
	calls       int
	changes     []string // the steps that may have changed something
	isTold      bool     // print every request
}

// ask sends the calls to both servers concurrently, and exits if their responses differ.
func (p *pair) ask(calls []call) {
	answers := make([]struct{ etcd, raftd answer }, len(calls))
	var all sync.WaitGroup
	for i, c := range calls {
		all.Go(func() { answers[i].etcd = p.etcd.ask(c) })
		all.Go(func() { answers[i].raftd = p.raftd.ask(c) })
	}
	all.Wait()
	for i, c := range calls {
		etcd, raftd := answers[i].etcd, answers[i].raftd
		if !etcd.equals(raftd) && !isExcused(c, etcd, raftd) {
			etcd, raftd := apart(etcd.String(), raftd.String())
			fmt.Printf("step %d: %v\n  etcd:  %s\n  raftd: %s\ndifferent after %s\n", c.step, c, etcd, raftd, strings.Join(append(p.changes, fmt.Sprint(c.step)), ","))
			os.Exit(1)
		}
		if p.isTold {
			fmt.Printf("step %d: %v\n  both:  %v\n", c.step, c, etcd)
		}
		p.learn(c, etcd)
	}
	p.calls += len(calls)
}

// apart shortens two long texts to the region around their first difference.
func apart(a, b string) (string, string) {
	const before, after = 200, 600
	equal := 0
	for equal < min(len(a), len(b)) && a[equal] == b[equal] {
		equal++
	}
	cut := func(text string) string {
		start, end := 0, min(len(text), equal+after)
		if equal > 2*before {
			start = equal - before
		}
		return text[start:end]
	}
	return cut(a), cut(b)
}

// learn records the revisions that later random requests are based on.
func (d *draws) learn(c call, a answer) {
	if a.err != nil {
		return
	}
	for _, response := range a.responses {
		if r, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
			d.now = max(d.now, r.GetHeader().GetRevision())
		}
	}
	switch request := c.request.(type) {
	case *pb.CompactionRequest:
		d.compacted = request.Revision
	case *pb.WatchRequest:
		d.awaited = max(d.awaited, request.GetCreateRequest().GetStartRevision())
	}
}

// steps parses a list such as 3,17,40-50.
func steps(text string) []int {
	var list []int
	for _, part := range strings.Split(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		first, err := strconv.Atoi(from)
		check(err)
		last := first
		if isRange {
			last, err = strconv.Atoi(to)
			check(err)
		}
		for ; first <= last; first++ {
			list = append(list, first)
		}
	}
	return list
}

// compare sends the requests of the given steps to two fresh servers. A step depends only on the seed, its own number and the servers'
// common state, so it changes little when other steps are left out. Odd seeds also test users and authentication.
func compare(etcd, raftd, seed, which string) {
	number, err := strconv.ParseUint(seed, 10, 64)
	check(err)
	list := steps(which)
	p := &pair{isTold: len(list) <= 50}
	p.hasUsers = number%2 == 1
	for endpoint, server := range map[string]**asked{etcd: &p.etcd, raftd: &p.raftd} {
		*server = &asked{session: connect(endpoint), tokens: map[string]string{}}
		if !p.hasUsers {
			(*server).watches = (*server).follow("")
		}
	}
	p.now = 1
	var reads []call // reads since the last change, which can be sent concurrently
	for _, step := range list {
		p.Rand = rand.New(rand.NewPCG(number, uint64(step)))
		if isReading(step) {
			reads = append(reads, p.draw(step)...)
			continue
		}
		p.ask(reads)
		reads = nil
		for _, c := range p.draw(step) {
			p.ask([]call{c})
		}
		p.changes = append(p.changes, fmt.Sprint(step))
	}
	p.ask(reads)
	for _, c := range p.settle() {
		p.ask([]call{c})
	}
	fmt.Printf("%d requests, and equal answers\n", p.calls)
	printUses()
}

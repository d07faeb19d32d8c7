// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

const (
	askAgain = 20 * time.Millisecond
	ofAll    = -1 // the watch ID in responses that belong to no single watch
)

var (
	errSilence = errors.New("no answer on the stream of watches")
	errTorn    = errors.New("the events of one revision are in two responses, and neither is called a fragment")
)

// follower owns one watch stream and buffers its events until they are requested, because each server may batch events and order watches
// differently.
type follower struct {
	*stream
	known map[int64]bool // the IDs of its watches
	ended map[int64]bool // watches that the server canceled
	heard map[int64]*pb.WatchResponse
}

// A stream without watches gets no progress notifications, so each stream has one watch on a key that is never written.
var anchor = &pb.WatchCreateRequest{Key: []byte("nobody writes this"), WatchId: 1000}

func (s *session) follow(token string) *follower {
	f := &follower{stream: s.openStream("token", token), known: map[int64]bool{}, ended: map[int64]bool{}, heard: map[int64]*pb.WatchResponse{}}
	f.create(anchor)
	_, err := f.await(patience, isCreated)
	check(err)
	return f
}

func isCreated(r *pb.WatchResponse) bool { return r.Created }

func isEnded(r *pb.WatchResponse) bool { return r.Canceled }

// await buffers events until a response arrives that satisfies isAwaited.
func (f *follower) await(most time.Duration, isAwaited func(*pb.WatchResponse) bool) (*pb.WatchResponse, error) {
	for {
		response := f.next(most)
		if response == nil {
			return nil, errSilence
		}
		if f.ended[response.WatchId] {
			delete(f.ended, response.WatchId)
			if !response.Created {
				continue // etcd confirms the client's cancel of a watch that it has already canceled; raftd has forgotten the watch
			}
		}
		if isAwaited(response) {
			return response, nil
		}
		if response.WatchId == ofAll {
			continue // the response to a surplus progress request
		}
		all := f.heard[response.WatchId]
		if all == nil {
			all = &pb.WatchResponse{WatchId: response.WatchId}
			f.heard[response.WatchId] = all
		}
		if n := len(all.Events); n > 0 && len(response.Events) > 0 && !all.Fragment && all.Events[n-1].Kv.ModRevision == response.Events[0].Kv.ModRevision {
			return nil, errTorn
		}
		all.Events = append(all.Events, response.Events...)
		all.Fragment = response.Fragment
		all.Canceled = all.Canceled || response.Canceled
	}
}

// ask creates or cancels a watch, or returns the events of all watches up to an existing revision.
func (f *follower) ask(request *pb.WatchRequest, until int64) ([]proto.Message, error) {
	switch {
	case request.GetCreateRequest() != nil:
		return f.begin(request.GetCreateRequest(), until)
	case request.GetCancelRequest() != nil:
		return f.end(request.GetCancelRequest().WatchId)
	}
	// A server ignores a progress request while its watches lag, so the request is repeated.
	isProgress := func(r *pb.WatchResponse) bool { return r.WatchId == ofAll && r.Header.Revision >= until }
	err := errSilence
	for began := time.Now(); errors.Is(err, errSilence) && time.Since(began) < patience; {
		f.askProgress()
		_, err = f.await(askAgain, isProgress)
	}
	var replies []proto.Message
	for _, id := range slices.Sorted(maps.Keys(f.heard)) {
		replies = append(replies, f.heard[id])
	}
	clear(f.heard)
	return replies, err
}

// begin creates a watch. If its start revision is compacted, begin also waits for the cancellation.
func (f *follower) begin(request *pb.WatchCreateRequest, compacted int64) ([]proto.Message, error) {
	f.create(request)
	created, err := f.await(patience, isCreated)
	if err != nil || created.Canceled {
		return []proto.Message{created}, err
	}
	f.known[created.WatchId] = true
	if request.StartRevision == 0 || request.StartRevision >= compacted {
		return []proto.Message{created}, nil
	}
	ended, err := f.await(patience, isEnded)
	f.cancelWatch(created.WatchId) // as clients do
	delete(f.known, created.WatchId)
	f.ended[created.WatchId] = true
	return []proto.Message{created, ended}, err
}

func (f *follower) end(id int64) ([]proto.Message, error) {
	f.cancelWatch(id)
	if !f.known[id] {
		return nil, nil // the server does not respond
	}
	delete(f.known, id)
	ended, err := f.await(patience, isEnded)
	return []proto.Message{ended}, err
}

// lookBack runs a watch on a separate stream with the user's token, and ends it once it has received all past events.
func (s *session) lookBack(request *pb.WatchCreateRequest, compacted int64, token string) ([]proto.Message, error) {
	if request == nil {
		return nil, nil
	}
	f := s.follow(token)
	defer f.cancel()
	replies, err := f.begin(request, compacted)
	if err != nil || isEnded(replies[len(replies)-1].(*pb.WatchResponse)) {
		return replies, err
	}
	now := replies[0].(*pb.WatchResponse).Header.Revision
	if request.StartRevision > now {
		return replies, nil // it has no events yet, and neither server reports progress before its start revision
	}
	events, err := f.ask(&pb.WatchRequest{}, now)
	return append(replies, events...), err
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	sessionSeconds = 3600
	contenders     = 8
	increments     = 5
)

func (s *session) newSession(options ...concurrency.SessionOption) *concurrency.Session {
	c, err := concurrency.NewSession(s.client, append([]concurrency.SessionOption{concurrency.WithTTL(sessionSeconds)}, options...)...)
	check(err)
	return c
}

func (s *session) value(key string) string {
	ctx, cancel := within()
	defer cancel()
	response, err := s.client.Get(ctx, key)
	check(err)
	if len(response.Kvs) == 0 {
		return "nothing"
	}
	return fmt.Sprintf("%q", response.Kvs[0].Value)
}

// awaitWaiter returns when a second key is in the wait queue of a lock or an election.
func (s *session) awaitWaiter(name string) {
	ctx, cancel := within()
	defer cancel()
	for {
		response, err := s.client.Get(ctx, name+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		check(err)
		if response.Count > 1 {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// isDone reports whether the channel is closed within callTimeout.
func isDone(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-time.After(callTimeout):
		return false
	}
}

// sectionSessions checks that keys attached to a session are deleted when it is closed, expires or is revoked.
func sectionSessions(s *session) {
	ctx, cancel := within()
	defer cancel()
	closed, orphaned, revoked := s.newSession(), s.newSession(concurrency.WithTTL(2)), s.newSession(concurrency.WithTTL(2))
	for name, c := range map[string]*concurrency.Session{"closed": closed, "orphaned": orphaned, "revoked": revoked} {
		_, err := s.client.Put(ctx, "session/"+name, name, clientv3.WithLease(c.Lease()))
		check(err)
	}
	check(closed.Close())
	say("closed: done %t, key %s", isDone(closed.Done()), s.value("session/closed"))

	time.Sleep(3 * time.Second) // longer than the TTL: the session keeps its lease alive
	say("kept alive: key %s", s.value("session/orphaned"))
	orphaned.Orphan()
	say("orphaned: done %t, key %s", isDone(orphaned.Done()), s.value("session/orphaned"))
	for end := time.Now().Add(callTimeout); s.value("session/orphaned") != "nothing" && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
	say("after its time: key %s", s.value("session/orphaned"))

	_, err := s.client.Revoke(ctx, revoked.Lease())
	check(err)
	say("revoked: key %s, done %t", s.value("session/revoked"), isDone(revoked.Done()))
	_, err = s.client.Put(ctx, "session/revoked", "again", clientv3.WithLease(revoked.Lease()))
	say("put with it: %v", err)
	again := s.newSession(concurrency.WithLease(clientv3.LeaseID(4711)))
	say("with a lease that is not there: done %t", isDone(again.Done()))
}

// sectionMutexes checks mutual exclusion, the order of waiters, and that the lock is released when its session ends.
func sectionMutexes(s *session) {
	ctx, cancel := within()
	defer cancel()
	first, second := s.newSession(), s.newSession()
	a, b := concurrency.NewMutex(first, "mutex"), concurrency.NewMutex(second, "mutex")
	check(a.Lock(ctx))
	say("the first has it: %t", a.Key() == fmt.Sprintf("mutex/%x", first.Lease()))
	say("trying: %v", b.TryLock(ctx))
	got := make(chan error, 1)
	short, stop := context.WithCancel(ctx)
	go func() { got <- b.Lock(short) }()
	s.awaitWaiter("mutex")
	stop()
	say("waiting for a moment: %t", errors.Is(<-got, context.Canceled))
	go func() { got <- b.Lock(ctx) }()
	s.awaitWaiter("mutex")
	check(a.Unlock(ctx))
	say("after it was given back: %v", <-got)
	response, err := s.client.Txn(ctx).If(b.IsOwner()).Then(clientv3.OpPut("mutex-value", "b")).Commit()
	check(err)
	say("owner's write: %t", response.Succeeded)
	response, err = s.client.Txn(ctx).If(a.IsOwner()).Then(clientv3.OpPut("mutex-value", "a")).Commit()
	check(err)
	say("former owner's write: %t", response.Succeeded)
	go func() { got <- a.Lock(ctx) }()
	s.awaitWaiter("mutex")
	check(second.Close())
	say("after the other's session ended: %v", <-got)
	say("unlock: %v, again: %v", a.Unlock(ctx), a.Unlock(ctx))
	check(first.Close())
	say("count: %s", s.count())
}

// count increments a counter from several goroutines under the lock, and returns the result.
func (s *session) count() string {
	ctx, cancel := within()
	defer cancel()
	var all sync.WaitGroup
	for range contenders {
		all.Add(1)
		go func() {
			defer all.Done()
			c := s.newSession()
			defer c.Close()
			lock := concurrency.NewLocker(c, "count")
			for range increments {
				lock.Lock()
				n := 0
				fmt.Sscanf(s.value("counter"), "\"%d\"", &n)
				_, err := s.client.Put(ctx, "counter", fmt.Sprint(n+1))
				check(err)
				lock.Unlock()
			}
		}()
	}
	all.Wait()
	return s.value("counter")
}

// sectionElections checks that one candidate leads while the others wait, and that an observer sees each leader.
func sectionElections(s *session) {
	ctx, cancel := within()
	defer cancel()
	first, second := s.newSession(), s.newSession()
	a, b := concurrency.NewElection(first, "election"), concurrency.NewElection(second, "election")
	_, err := a.Leader(ctx)
	say("nobody leads: %v", err)
	say("nobody can proclaim: %v", a.Proclaim(ctx, "x"))
	seen := concurrency.NewElection(s.newSession(), "election").Observe(ctx)
	check(a.Campaign(ctx, "a"))
	say("seen: %q", (<-seen).Kvs[0].Value)
	check(a.Proclaim(ctx, "a again"))
	say("seen: %q", (<-seen).Kvs[0].Value)
	won := make(chan error, 1)
	go func() { won <- b.Campaign(ctx, "b") }()
	s.awaitWaiter("election")
	leader, err := b.Leader(ctx)
	check(err)
	say("leader: %q, revision %t", leader.Kvs[0].Value, leader.Kvs[0].CreateRevision == a.Rev())
	check(a.Resign(ctx))
	say("after that: %v, seen: %q", <-won, (<-seen).Kvs[0].Value)
	resumed := concurrency.ResumeElection(second, "election", b.Key(), b.Rev())
	check(resumed.Proclaim(ctx, "b resumed"))
	say("seen: %q", (<-seen).Kvs[0].Value)
	check(second.Close())
	_, err = a.Leader(ctx)
	say("with its session: %v", err)
}

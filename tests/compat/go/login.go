// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// logIn runs a long-lived client that authenticates with a user and password, or with a token if user is empty. For each line of standard
// input it does a lease grant, put, get, keepalive and watch below login/, and prints the first failure. Between lines, the test may stop
// and start servers and change users.
func logIn(endpoints, user, password string) {
	config := clientv3.Config{
		Endpoints:   strings.Split(endpoints, ","),
		DialTimeout: callTimeout,
		Logger:      zap.NewNop(),
		Username:    user,
		Password:    password,
	}
	if user == "" {
		config.Token, config.Password = password, ""
	}
	client, err := clientv3.New(config)
	if err != nil {
		say("no client: %s", failure(err))
		return
	}
	defer client.Close()
	say("here")
	heard := client.Watch(context.Background(), "login/", clientv3.WithPrefix())
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		say("%s", tryAll(client, heard, "login/"+lines.Text()))
	}
}

func tryAll(client *clientv3.Client, heard clientv3.WatchChan, key string) string {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	lease, err := client.Grant(ctx, 3600)
	if err != nil {
		return "grant: " + failure(err)
	}
	for {
		if _, err = client.Put(ctx, key, "value", clientv3.WithLease(lease.ID)); err == nil {
			break
		}
		// A member that shuts down returns Unavailable, and the library does not retry writes.
		if ctx.Err() != nil || !strings.HasPrefix(failure(err), "Unavailable") {
			return "put: " + failure(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if response, err := client.Get(ctx, key); err != nil || len(response.Kvs) != 1 {
		return "get: " + failure(err)
	}
	if _, err = client.KeepAliveOnce(ctx, lease.ID); err != nil {
		return "keep alive: " + failure(err)
	}
	for {
		select {
		case response, ok := <-heard:
			if !ok || response.Err() != nil {
				return "watch: " + failure(response.Err())
			}
			for _, event := range response.Events {
				if string(event.Kv.Key) == key {
					return "all is well"
				}
			}
		case <-ctx.Done():
			return "watch: nothing was heard of " + key
		}
	}
}

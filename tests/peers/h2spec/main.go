// SPDX-License-Identifier: Apache-2.0

// Command h2spec PORT runs the cases of the h2spec version in go.mod against a cleartext HTTP/2 server on 127.0.0.1. Cases run
// concurrently, because those that check for the absence of a frame take seconds. It prints one tab-separated line per case, in order:
// "passed", "failed" or "skipped", the name, the description, and for a failure what was received instead.
package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	"github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/spec"
)

const casesAtOnce = 16

// How long a case waits for each response. The cases that raftd is known to fail wait that long.
const patience = 20 * time.Second

type testCase struct {
	*spec.TestCase
	name, result, instead string
}

func casesOf(group *spec.TestGroup) (cases []*testCase) {
	for i, test := range append(group.Tests, group.StrictTests...) {
		cases = append(cases, &testCase{TestCase: test, name: fmt.Sprintf("%s/%d", group.ID(), i+1)})
	}
	for _, inner := range group.Groups {
		cases = append(cases, casesOf(inner)...)
	}
	return cases
}

func (c *testCase) run(conf config.Config) {
	conn, err := dialBatched(conf)
	if err == nil {
		defer conn.Close()
		err = c.Run(&conf, conn)
	}
	var failure *spec.TestError
	switch {
	case err == nil:
		c.result = "passed"
	case errors.Is(err, spec.ErrSkipped):
		c.result = "skipped"
	case errors.As(err, &failure):
		c.result = "failed"
		c.instead = "\twanted " + strings.Join(failure.Expected, " or ") + "; got " + failure.Actual
	default:
		c.result = "failed"
		c.instead = "\t" + err.Error()
	}
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: h2spec PORT")
		os.Exit(2)
	}
	port, err := strconv.Atoi(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "h2spec:", err)
		os.Exit(2)
	}
	conf := config.Config{Host: "127.0.0.1", Port: port, Path: "/", MaxHeaderLen: 4000, Strict: true, Timeout: patience}
	cases := append(append(casesOf(generic.Spec()), casesOf(http2.Spec())...), casesOf(hpack.Spec())...)

	var running sync.WaitGroup
	places := make(chan struct{}, casesAtOnce)
	for _, c := range cases {
		places <- struct{}{}
		running.Go(func() {
			c.run(conf)
			<-places
		})
	}
	running.Wait()
	for _, c := range cases {
		fmt.Printf("%s\t%s\t%s%s\n", c.result, c.name, c.Desc, c.instead)
	}
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// gatewayConn sends gRPC calls through the JSON gateway.
type gatewayConn struct {
	url    string
	client *http.Client
}

// connectGateway returns a session for an endpoint such as http1+http://HOST:PORT or http2+http://HOST:PORT, or nil for any other.
func connectGateway(endpoint string) *session {
	version, url, found := strings.Cut(endpoint, "+")
	if !found {
		return nil
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(version == "http1")
	protocols.SetUnencryptedHTTP2(version == "http2")
	conn := &gatewayConn{url, &http.Client{Transport: &http.Transport{Protocols: protocols}}}
	return &session{conn: conn, kv: pb.NewKVClient(conn), watch: pb.NewWatchClient(conn)}
}

// gatewayPath maps a method such as /etcdserverpb.Lease/LeaseGrant to /v3/lease/grant.
func gatewayPath(method string) string {
	name := strings.ToLower(strings.TrimPrefix(method, "/etcdserverpb."))
	for _, rule := range [][]string{
		{"kv/compact", "kv/compaction", "watch/watch", "watch", "lease/lease", "lease/", "cluster/member", "cluster/member/"},
		{"auth/authenticate", "auth/authenticate", "auth/auth", "auth/", "auth/user", "auth/user/", "auth/role", "auth/role/"},
		{"grantrole", "grant", "revokerole", "revoke", "permission", "", "changepassword", "changepw"},
	} {
		name = strings.NewReplacer(rule...).Replace(name)
	}
	return "/v3/" + name
}

func (g *gatewayConn) post(ctx context.Context, method string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, g.url+gatewayPath(method), body)
	check(err)
	md, _ := metadata.FromOutgoingContext(ctx)
	for _, token := range md.Get("token") {
		request.Header.Set("Authorization", token)
	}
	return g.client.Do(request)
}

type gatewayError struct {
	Code    codes.Code
	Message string
}

// decodeExactly also requires the text to be the JSON that etcd's gateway writes for the message, apart from order and spacing.
func decodeExactly(text []byte, message any) error {
	if err := protojson.Unmarshal(text, message.(proto.Message)); err != nil {
		return err
	}
	canonical, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(message.(proto.Message))
	var got, want any
	check(errors.Join(err, json.Unmarshal(text, &got), json.Unmarshal(canonical, &want)))
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("the gateway sent %s instead of %s", text, canonical)
	}
	return nil
}

func (g *gatewayConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	body, err := protojson.Marshal(request.(proto.Message))
	check(err)
	received, err := g.post(ctx, method, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer received.Body.Close()
	text, err := io.ReadAll(received.Body)
	if err != nil {
		return err
	}
	if received.StatusCode == http.StatusOK {
		return decodeExactly(text, response)
	}
	var failed gatewayError
	check(json.Unmarshal(text, &failed))
	return status.Error(failed.Code, failed.Message)
}

// gatewayStream writes the request's body while it reads the response.
type gatewayStream struct {
	grpc.ClientStream
	requests  *io.PipeWriter
	responded chan struct{} // closed when one of the next two is set
	responses *json.Decoder
	err       error
}

func (g *gatewayConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	body, requests := io.Pipe()
	s := &gatewayStream{requests: requests, responded: make(chan struct{})}
	context.AfterFunc(ctx, func() { requests.CloseWithError(ctx.Err()) })
	go func() {
		defer close(s.responded)
		var received *http.Response
		if received, s.err = g.post(ctx, method, body); s.err == nil {
			s.responses = json.NewDecoder(received.Body)
		}
	}()
	return s, nil
}

func (s *gatewayStream) SendMsg(message any) error {
	text, err := protojson.Marshal(message.(proto.Message))
	check(err)
	_, err = s.requests.Write(text)
	return err
}

func (s *gatewayStream) CloseSend() error { return s.requests.Close() }

func (s *gatewayStream) RecvMsg(message any) error {
	var line struct {
		Result json.RawMessage
		Error  *gatewayError
	}
	if <-s.responded; s.err != nil {
		return s.err
	}
	if err := s.responses.Decode(&line); err != nil {
		return err
	}
	if line.Error != nil {
		return status.Error(line.Error.Code, line.Error.Message)
	}
	return decodeExactly(line.Result, message)
}

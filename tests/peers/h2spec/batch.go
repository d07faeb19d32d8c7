// SPDX-License-Identifier: Apache-2.0

// Several cases send a request and then an invalid frame on its stream. A server that responds between the two has closed the stream, and
// may ignore that frame. To remove the race, a relay delivers everything that a case writes between two reads in one piece.

package main

import (
	"bytes"
	"io"
	"net"
	"slices"
	"time"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/spec"
)

var (
	flushMark   = []byte("\x00flush the batch\x00") // for the relay only
	settingsAck = []byte{0, 0, 0, 4, 1, 0, 0, 0, 0} // ends the handshake, whose reads write no mark
)

type markingConn struct{ net.Conn }

// SetReadDeadline is what h2spec calls before each read.
func (c markingConn) SetReadDeadline(t time.Time) error {
	c.Conn.Write(flushMark) // if the connection is closed, the read reports it
	return c.Conn.SetReadDeadline(t)
}

func relayRequests(client, server net.Conn) {
	defer client.Close()
	defer server.Close()
	var held []byte
	isBatching := false
	for chunk := make([]byte, 1<<16); ; {
		n, err := client.Read(chunk)
		if err != nil {
			return
		}
		held = append(held, chunk[:n]...)
		if at := bytes.Index(held, settingsAck); at >= 0 && !isBatching {
			isBatching = true
			held = slices.Insert(held, at+len(settingsAck), flushMark...) // the client still waits for the server's acknowledgement
		}
		for bytes.Contains(held, flushMark) {
			batch, rest, _ := bytes.Cut(held, flushMark)
			server.Write(batch)
			held = rest
		}
		if !isBatching {
			server.Write(held)
			held = nil
		}
	}
}

func dialBatched(conf config.Config) (*spec.Conn, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(conf.Host)})
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	server, err := net.Dial("tcp", conf.Addr())
	if err != nil {
		return nil, err
	}
	conf.Port = listener.Addr().(*net.TCPAddr).Port
	conn, err := spec.Dial(&conf)
	if err != nil {
		return nil, err
	}
	client, err := listener.AcceptTCP()
	if err != nil {
		return nil, err
	}
	go relayRequests(client, server)
	go func() {
		io.Copy(client, server)
		client.CloseWrite()
	}()
	conn.Conn = markingConn{conn.Conn}
	return conn, nil
}

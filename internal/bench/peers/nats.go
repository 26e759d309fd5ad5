package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The bucket, the stream behind it, and the prefix of that stream's subjects.
const natsBucket, natsStream, natsSubjects = "b", "KV_b", "$KV.b."

// natsStore is a bucket and a stream of counters, each with three replicas.
type natsStore struct {
	server  *server.Server
	conn    *nats.Conn
	js      jetstream.JetStream
	bucket  jetstream.KeyValue
	inboxes chan *nats.Subscription // idle ones. All servers must be told of each new one
}

func openNATS(ctx context.Context, c member.Config) (member.Store, error) {
	port := func(addr string) int { return int(netip.MustParseAddrPort(addr).Port()) }
	o := &server.Options{
		ServerName: member.Name(c.Host), Host: "127.0.0.1", Port: port(c.ClientAddr),
		JetStream: true, StoreDir: c.Dir, SyncAlways: c.Flush, NoLog: true, NoSigs: true,
		Cluster: server.ClusterOpts{Name: "bench", Host: "127.0.0.1", Port: port(c.Addrs[c.Host])},
	}
	for _, addr := range c.Addrs {
		o.Routes = append(o.Routes, &url.URL{Scheme: "nats", Host: addr})
	}
	s := &natsStore{inboxes: make(chan *nats.Subscription, 64)}
	var err error
	if s.server, err = server.NewServer(o); err != nil {
		return nil, err
	}
	s.server.Start()
	if !s.server.ReadyForConnections(time.Minute) {
		return nil, errors.New("the server did not start")
	}
	if s.conn, err = nats.Connect(c.ClientAddr, nats.InProcessServer(s.server)); err != nil {
		return nil, err
	}
	if s.js, err = jetstream.New(s.conn); err != nil {
		return nil, err
	}
	return s, member.Await(ctx, func() error { return s.create(ctx, c.Entries == 0) })
}

// create gives up soon, because a request gets no answer while the servers have no leader.
func (s *natsStore) create(ctx context.Context, queue bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s.bucket, err = s.js.CreateKeyValue(ctx,
		jetstream.KeyValueConfig{Bucket: natsBucket, Replicas: member.Hosts})
	if err != nil {
		return err
	}
	_, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: "counters", Replicas: member.Hosts,
		Subjects: []string{"count.*"}, AllowMsgCounter: true, MaxMsgsPerSubject: 1})
	if err == nil && queue {
		err = s.createQueue(ctx)
	}
	return err
}

func (s *natsStore) Set(ctx context.Context, key string, value []byte) error {
	_, err := s.bucket.Put(ctx, key, value)
	return err
}

// Get is a direct get, which any replica answers. NATS promises no linearizable read.
func (s *natsStore) Get(ctx context.Context, key string, local bool) error {
	if !local {
		return errors.ErrUnsupported
	}
	_, err := s.bucket.Get(ctx, key)
	return err
}

// List is one direct get of many subjects. The bucket's Watch would create a consumer each time.
func (s *natsStore) List(ctx context.Context, prefix string, sorted bool) (n int, err error) {
	var inbox *nats.Subscription
	select {
	case inbox = <-s.inboxes:
	default:
		if inbox, err = s.conn.SubscribeSync(s.conn.NewInbox()); err != nil {
			return 0, err
		}
	}
	keys, err := s.fetch(ctx, inbox, prefix)
	if err != nil {
		return 0, errors.Join(err, inbox.Unsubscribe()) // late answers would confuse the next call
	}
	if sorted {
		slices.Sort(keys)
	}
	select {
	case s.inboxes <- inbox:
		return len(keys), nil
	default:
		return len(keys), inbox.Unsubscribe()
	}
}

func (s *natsStore) fetch(
	ctx context.Context, inbox *nats.Subscription, prefix string,
) (keys []string, err error) {
	request := fmt.Appendf(nil, `{"multi_last":[%q]}`, natsSubjects+prefix+"*")
	err = s.conn.PublishRequest("$JS.API.DIRECT.GET."+natsStream, inbox.Subject, request)
	if err != nil {
		return nil, err
	}
	for {
		m, err := inbox.NextMsgWithContext(ctx)
		if err != nil {
			return nil, err
		}
		switch status := m.Header.Get("Status"); status {
		case "":
			keys = append(keys, m.Header.Get(jetstream.SubjectHeader))
		case "204": // the end of the batch
			return keys, nil
		default:
			return nil, fmt.Errorf("status %s: %s", status, m.Header.Get("Description"))
		}
	}
}

// Count lets the stream's leader add, which needs no read and has no conflicts.
func (s *natsStore) Count(ctx context.Context, key string) error {
	_, err := s.js.PublishMsg(ctx,
		&nats.Msg{Subject: "count." + key, Header: nats.Header{server.JSMessageIncr: {"+1"}}})
	return err
}

// Transfer is missing, because a bucket has no transactions.
func (s *natsStore) Transfer(context.Context, string, string) error { return errors.ErrUnsupported }

func (s *natsStore) Leads() bool {
	return s.server.JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, natsStream)
}

// Settle waits until this host has a current copy of the bucket, and both streams answer.
func (s *natsStore) Settle(ctx context.Context, _ bool) error {
	return member.Await(ctx, func() error {
		if !s.server.JetStreamIsStreamCurrent(server.DEFAULT_GLOBAL_ACCOUNT, natsStream) {
			return errors.New("the copy lags")
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return errors.Join(s.Set(ctx, "settled", nil), s.Get(ctx, "settled", true),
			s.Count(ctx, "settled"))
	})
}

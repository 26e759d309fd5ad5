package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
)

// etcdStore calls the embedded server directly, without gRPC.
type etcdStore struct {
	server *etcdserver.EtcdServer
	client *clientv3.Client
}

func openEtcd(ctx context.Context, c member.Config) (member.Store, error) {
	at := func(addr string) []url.URL { return []url.URL{{Scheme: "http", Host: addr}} }
	o := embed.NewConfig()
	o.Name = member.Name(c.Host)
	o.Dir = c.Dir
	o.LogLevel = "fatal"
	o.ListenPeerUrls = at(cmp.Or(c.Listen, c.Addrs[c.Host]))
	o.AdvertisePeerUrls = at(c.Addrs[c.Host])
	o.ListenClientUrls, o.AdvertiseClientUrls = at(c.ClientAddr), at(c.ClientAddr)
	var peers []string
	for i, addr := range c.Addrs {
		peers = append(peers, member.Name(i)+"=http://"+addr)
	}
	o.InitialCluster = strings.Join(peers, ",")
	o.UnsafeNoFsync, o.QuotaBackendBytes = !c.Flush, 8<<30
	o.SnapshotCount = 100_000 // each snapshot forces a commit of the database
	if c.Flush {
		// Raft's log has every write, so the database may be flushed less often. Other works keep
		// the default, because a read after a write copies all that is not yet committed.
		o.BackendBatchInterval, o.BackendBatchLimit = time.Second, 100_000
	}
	e, err := embed.StartEtcd(o)
	if err != nil {
		return nil, err
	}
	select {
	case <-e.Server.ReadyNotify():
		return etcdStore{e.Server, v3client.New(e.Server)}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s etcdStore) Set(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, string(value))
	return err
}

func (s etcdStore) Get(ctx context.Context, key string, local bool) error {
	var how []clientv3.OpOption
	if local {
		how = append(how, clientv3.WithSerializable())
	}
	r, err := s.client.Get(ctx, key, how...)
	if err == nil && len(r.Kvs) != 1 {
		err = fmt.Errorf("%s is missing", key)
	}
	return err
}

// List is always sorted.
func (s etcdStore) List(ctx context.Context, prefix string, _ bool) (int, error) {
	r, err := s.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return len(r.Kvs), nil
}

// Count reads the host's own copy, which saves a round trip. If that was out of date, the
// transaction fails and returns the present value.
func (s etcdStore) Count(ctx context.Context, key string) error {
	r, err := s.client.Get(ctx, key, clientv3.WithSerializable())
	if err != nil {
		return err
	}
	for found := r.Kvs; ; {
		value, revision := "", int64(0)
		if len(found) > 0 {
			value, revision = string(found[0].Value), found[0].ModRevision
		}
		t, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, member.Plus(value, 1))).Else(clientv3.OpGet(key)).Commit()
		if err != nil || t.Succeeded {
			return err
		}
		found = t.Responses[0].GetResponseRange().Kvs
	}
}

func (s etcdStore) Transfer(ctx context.Context, from, to string) error {
	_, err := concurrency.NewSTM(s.client, func(tx concurrency.STM) error {
		a, b := tx.Get(from), tx.Get(to)
		tx.Put(from, member.Plus(a, -1))
		tx.Put(to, member.Plus(b, 1))
		return nil
	}, concurrency.WithAbortContext(ctx), concurrency.WithPrefetch(from, to))
	return err
}

func (s etcdStore) Leads() bool { return s.server.Leader() == s.server.MemberID() }

func (s etcdStore) Roles() member.Roles {
	leader := -1
	if m := s.server.Cluster().Member(s.server.Leader()); m != nil {
		leader = member.Index(m.Name)
	}
	return member.Roles{Leader: leader, Voter: leader}
}

func (s etcdStore) HandOver(ctx context.Context, to int) error {
	for _, m := range s.server.Cluster().Members() {
		if m.Name == member.Name(to) {
			return s.server.MoveLeader(ctx, uint64(s.server.MemberID()), uint64(m.ID))
		}
	}
	return fmt.Errorf("%s is no member", member.Name(to))
}

// Settle makes a linearizable read, which waits until this host has applied all that is committed.
func (s etcdStore) Settle(ctx context.Context, _ bool) error {
	return member.Await(ctx, func() error {
		_, err := s.client.Get(ctx, "settled")
		return err
	})
}

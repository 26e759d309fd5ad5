//go:build peers

package main

import "testing"

// TestPeers has a tag, because etcd and NATS take minutes to compile.
func TestPeers(t *testing.T) {
	for _, store := range []string{laneEtcd, laneNATS, lanePostgres} {
		t.Run(store, func(t *testing.T) { smokeHosts(t, store) })
	}
	t.Run("postgres with millions", func(t *testing.T) { smokeMillions(t, lanePostgres) })
	t.Run("postgres catches up", func(t *testing.T) { smokeCatchup(t, lanePostgres) })
	t.Run("etcd with faults", func(t *testing.T) { smokeFaults(t, laneEtcd) })
}

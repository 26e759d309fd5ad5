// Package client sends kvctl's requests to the admin handlers of a cluster. A [Client] finds an
// address that answers, and notices addresses that belong to different clusters. [Data] reads and
// writes keys through one of them. With -dir, the one address is the socket of a local host.
//
// The package owns the timeouts and retries, and tells a request that was refused from one whose
// outcome is unknown. It knows no command. Of kvctl, it imports only console.
package client

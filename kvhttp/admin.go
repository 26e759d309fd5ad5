package kvhttp

import (
	"crypto/x509"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/kvhttp/internal/orders"
)

// AdminOptions say who is an operator. Either Token or ClientCertificate admits a request. With
// neither, Admin refuses all, or all but the reads of ReadToken.
type AdminOptions struct {
	// Token is the secret that kvctl sends. Make it long and random: Admin does not limit guesses.
	// The content of a file will do: white space at its ends and a byte-order mark are ignored.
	Token string
	// ReadToken is a second secret, which admits only what changes nothing: the status, dry runs,
	// backups, and reading all keys and values. If it equals Token, that too admits only these.
	ReadToken string
	// ClientCertificate reports whether a certificate is an operator's. Admin asks only about
	// certificates that the server has verified (tls.Config.ClientAuth and ClientCAs). Check the
	// name: the same authority may have signed for nodes and clients.
	ClientCertificate func(*x509.Certificate) bool
	// Logger receives each order with its caller and its outcome. Default: the node's logger.
	Logger hclog.Logger
}

// Admin returns the handler that kvctl talks to. An operator can read, change and destroy all data
// through it. So mount it where only operators reach, and use TLS unless you trust the network:
//
//	mux.Handle("/admin/", kvhttp.Admin(n, kvhttp.AdminOptions{Token: token}))
//
// Any path will do, with or without http.StripPrefix. Admin refuses browsers. It lifts the server's
// time-outs for operators, because an order or a backup may take hours. With package kvhost, use
// Host.Admin.
func Admin(n *kv.Node, o AdminOptions) http.Handler {
	if o.Logger == nil {
		o.Logger = hook.NodeOf(n).Logger()
	}
	access := orders.Access{Token: o.Token, ReadToken: o.ReadToken, IsOperator: o.ClientCertificate}
	return orders.NewHandler(n, access, o.Logger)
}

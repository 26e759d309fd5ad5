package kvhttp

import (
	"crypto/x509"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvhttp/internal/adminapi"
)

// AdminOptions say who is an operator. Either Token or ClientCertificate admits a request. With
// neither, Admin refuses all, or all but the reads of ReadToken. With none of the three, Host.Admin
// of package kvhost admits whoever has the cluster's secret.
type AdminOptions struct {
	// Token is what kvctl sends. Make it random: Admin does not limit guesses. A token of fewer than
	// 16 characters admits nobody, and the log and the refusals say so. The content of a file will
	// do: white space at its ends and a byte-order mark are ignored.
	Token string
	// ReadToken is a second token, which admits only what changes nothing: the status, dry runs,
	// backups, and reading all keys and values. If it equals Token, that too admits only these.
	ReadToken string
	// ClientCertificate reports whether a certificate is an operator's. Admin asks only about
	// certificates that the server has verified (tls.Config.ClientAuth and ClientCAs). Check the
	// name: the same authority may have signed for nodes and clients.
	ClientCertificate func(*x509.Certificate) bool
	// Logger receives each order with its caller and its outcome. Default: the node's logger.
	Logger hclog.Logger

	//lint:ignore U1000 package private reaches it through its methods
	hostSecrets
}

// hostSecrets is filled in by Host.Admin.
type hostSecrets = private.Part[secret.List]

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
	access := adminapi.Access{Token: o.Token, ReadToken: o.ReadToken, IsOperator: o.ClientCertificate,
		Secrets: *private.Of(&o)}
	access.Log(o.Logger)
	return adminapi.NewHandler(n, access, o.Logger)
}

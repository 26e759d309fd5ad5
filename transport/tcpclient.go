package transport

import (
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
)

// NewTCPClient returns a TCP transport that only dials. It listens nowhere, its Addr is "", and its
// handlers never run. Options.Advertise must be empty. Close it as any other transport.
//
// Its peers need not tell one client from another. So with TLSFiles, many clients may share a
// certificate: if that does not name NodeID, the client introduces itself by the first name in it.
// A client does not report its scheduling delay, which would stretch the cluster's time-outs.
func NewTCPClient(o TCPOptions) (Transport, error) {
	if o.localDir() != "" {
		return newLocal("", o), nil
	}
	err := o.Validate()
	if o.Advertise != "" {
		err = errors.Join(err, errors.New("a client has no address: leave Advertise empty"))
	}
	if err != nil {
		return nil, fmt.Errorf("options of the TCP transport: %w", err)
	}
	t := &tcpTransport{o: o.withDefaults(), versions: [2]uint16{oldestVersion, newestVersion}}
	t.o.client = true
	watch, err := t.prepare()
	if err != nil {
		return nil, err
	}
	t.start(watch)
	return t, nil
}

// nameIn returns the name by which this end introduces itself when it shows a certificate.
func (o *TCPOptions) nameIn(cert *x509.Certificate) cluster.NodeID {
	if !o.client || cert == nil {
		return o.NodeID
	}
	all := []cluster.NodeID{o.NodeID}
	for _, u := range cert.URIs {
		if _, id, ok := parseNodeURI(u); ok {
			all = append(all, id)
		}
	}
	for _, id := range all {
		if names(cert, o.ClusterID, id) == nil {
			return id
		}
	}
	return all[len(all)-1] // so that the error says that the certificate is of another cluster
}

// name returns the name by which this end introduces itself.
func (t *tcpTransport) name() cluster.NodeID {
	if t.o.TLSFiles == (TLSFiles{}) {
		return t.o.NodeID
	}
	return t.o.nameIn(t.tls().Certificates[0].Leaf)
}

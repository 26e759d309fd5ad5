package transport

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
)

// identityScheme is the scheme of a URI that names a node.
const identityScheme = "hessonite"

// NodeURI returns the URI that names a node in a certificate. Put it among the certificate's URIs
// (subject alternative names). If the cluster ID can be a host name (letters, digits, '-', '_', and
// dots between them), the URI is
//
//	hessonite://<cluster>/<node>
//
// For any other cluster ID, including the empty one, it is hessonite:///<cluster>/<node>. In the
// path, every byte that is not a letter, a digit or one of "-_.~$&+=:@" is written as % and two
// hexadecimal digits, so any IDs can be used. Both IDs are compared byte for byte: upper and lower
// case differ, and there are no wildcards.
func NodeURI(clusterID string, id cluster.NodeID) *url.URL {
	u := &url.URL{Scheme: identityScheme}
	segments := []string{string(id)}
	if hostLike(clusterID) {
		u.Host = clusterID
	} else {
		segments = []string{clusterID, string(id)}
	}
	u.Path = "/" + strings.Join(segments, "/")
	for i, s := range segments {
		segments[i] = url.PathEscape(s)
	}
	u.RawPath = "/" + strings.Join(segments, "/")
	return u
}

// parseNodeURI parses the output of NodeURI. It returns false for a URI that names no node.
func parseNodeURI(u *url.URL) (clusterID string, id cluster.NodeID, ok bool) {
	plain := url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}
	if u.Scheme != identityScheme || plain != *u {
		return "", "", false // a user, a query or a fragment: whatever it means, it names no node
	}
	segments := strings.Split(strings.TrimPrefix(u.EscapedPath(), "/"), "/")
	for i, s := range segments {
		part, err := url.PathUnescape(s)
		if err != nil {
			return "", "", false
		}
		segments[i] = part
	}
	switch {
	case hostLike(u.Host) && len(segments) == 1:
		clusterID, id = u.Host, cluster.NodeID(segments[0])
	case u.Host == "" && len(segments) == 2:
		clusterID, id = segments[0], cluster.NodeID(segments[1])
	}
	return clusterID, id, id != ""
}

// hostLike reports whether s can be the host of a URI as it is, without a port, in the
// interpretation of any library.
func hostLike(s string) bool {
	if s == "" || len(s) > 253 || s[0] == '.' || s[len(s)-1] == '.' || strings.Contains(s, "..") {
		return false
	}
	for i := range len(s) {
		c := s[i]
		letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !letter && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return true
}

// names returns an error unless one of the certificate's URIs names the node. No other name counts:
// a dialler chooses its own ID, so every certificate of the authority would name some node.
func names(cert *x509.Certificate, clusterID string, id cluster.NodeID) error {
	anyNode, elsewhere := false, false
	for _, u := range cert.URIs {
		c, n, ok := parseNodeURI(u)
		if ok && n == id && c == clusterID {
			return nil
		}
		anyNode = anyNode || ok
		elsewhere = elsewhere || ok && n == id
	}
	switch {
	case elsewhere:
		return withKind(ErrWrongCluster,
			"the certificate names %s, which is of another cluster: issue one with the URI %s",
			certNames(cert), NodeURI(clusterID, id))
	case anyNode:
		return withKind(ErrWrongPeer, "the certificate names %s, not %q: issue one with the URI %s",
			certNames(cert), id, NodeURI(clusterID, id))
	}
	return withKind(ErrWrongPeer, "the certificate names %s, and lacks the URI %s: issue one with "+
		"it; a running cluster needs such certificates on all hosts and workers before the "+
		"upgrade, as docs/tasks/operate.md says", certNames(cert), NodeURI(clusterID, id))
}

func isNodeURI(u *url.URL) bool {
	_, _, ok := parseNodeURI(u)
	return ok
}

// maxShownNames limits how many names of a certificate an error shows.
const maxShownNames = 3

// certNames lists the names in a certificate, for people.
func certNames(cert *x509.Certificate) string {
	var all []string
	for _, u := range cert.URIs {
		if isNodeURI(u) {
			all = append(all, u.String())
		}
	}
	if len(all) == 0 {
		all = slices.Clone(cert.DNSNames)
	}
	if len(all) == 0 && cert.Subject.CommonName != "" {
		all = []string{cert.Subject.CommonName}
	}
	for i, n := range all {
		all[i] = fmt.Sprintf("%.255q", n)
	}
	switch n := len(all); {
	case n == 0:
		return "nobody"
	case n > maxShownNames:
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxShownNames], ", "), n-maxShownNames)
	}
	return strings.Join(all, ", ")
}

// isIdentityError reports whether err means that a certificate names another node or cluster than
// expected.
func isIdentityError(err error) bool {
	return errors.Is(err, ErrWrongPeer) || errors.Is(err, ErrWrongCluster)
}

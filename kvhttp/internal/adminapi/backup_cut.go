package adminapi

import (
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"net/url"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
)

// maxSince has room for a version of each group that there can be.
const maxSince = 128 * cluster.NumSlots

// serveCut sends all groups as they were at one moment.
func (a *Handler) serveCut(w http.ResponseWriter, r *http.Request) error {
	out := &backupStream{w: w, body: r.Body}
	var versions []kv.Version
	if err := json.NewDecoder(io.LimitReader(out, maxSince)).Decode(&versions); err != nil {
		return fmt.Errorf("this release cannot read the versions: %w", err)
	}
	since := map[cluster.GroupID]kv.Version{}
	for _, v := range versions {
		since[v.Group()] = v
	}
	parts := multipart.NewWriter(out)
	out.contentType = "multipart/mixed; boundary=" + parts.Boundary()
	create := func(id cluster.GroupID) (io.WriteCloser, error) {
		part, err := parts.CreatePart(textproto.MIMEHeader{admin.GroupHeader: {id.String()},
			admin.NameHeader: {url.QueryEscape(a.node.View().Groups[id].Name)}})
		return unclosed{part}, err
	}
	_, err := a.node.BackupCluster(r.Context(), since, create)
	if err == nil {
		err = parts.Close()
	}
	a.logger(r).Info("an operator has asked for a backup", "group", "all", "error", err)
	return out.end(err)
}

type unclosed struct{ io.Writer }

func (unclosed) Close() error { return nil }

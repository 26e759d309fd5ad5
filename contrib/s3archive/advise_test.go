package s3archive

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// settings answers for a bucket with versions that has a lifecycle rule. A second rule expires all
// noncurrent versions, unless the first is about those.
type settings string

func (rule settings) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	answer := "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	if r.URL.Query().Has("lifecycle") {
		answer = "<Rule><ID>tidy</ID>" + string(rule) + "</Rule>"
		if !strings.Contains(answer, "Noncurrent") {
			answer += "<Rule>" + on + noncurrent("") + "</Rule>"
		}
		answer = "<LifecycleConfiguration>" + answer + "</LifecycleConfiguration>"
	}
	_, _ = io.WriteString(w, answer)
	return w.Result(), nil
}

const on = "<Status>Enabled</Status>"

func noncurrent(more string) string {
	return "<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays>" + more +
		"</NoncurrentVersionExpiration>"
}

func TestAdviceOnLifecycleRules(t *testing.T) {
	const days = "<Expiration><Days>30</Days></Expiration>"
	below := func(p string) string { return "<Filter><Prefix>" + p + "</Prefix></Filter>" }
	moves := func(class string) string {
		return "<Transition><Days>1</Days><StorageClass>" + class + "</StorageClass></Transition>"
	}
	for _, test := range []struct{ rule, want string }{
		{on + days, "expires current"},
		{on + below("sh") + days, "expires current"},
		{on + below("shop/data/2027") + days, "expires current"},
		{on + "<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>", "expires current"},
		{on + "<AllVersionsExpiration><Days>3</Days></AllVersionsExpiration>", "expires current"},
		{on + noncurrent(""), ""},
		{on + noncurrent("<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"), "keeps all"},
		{on + moves("GLACIER"), "GLACIER"},
		{on + moves("GLACIER_IR"), ""},
		{on + below("shop2/") + days, ""},
		{on + below("shop/logs/") + days, ""},
		{on + "<Filter><Tag><Key>k</Key><Value>v</Value></Tag></Filter>" + days, ""},
		{on + "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>" +
			"</Expiration>", ""},
		{"<Status>Disabled</Status>" + days, ""},
	} {
		client, err := minio.New("127.0.0.1:23000", &minio.Options{Region: "r",
			Creds: credentials.NewStaticV4("a", "b", ""), Transport: settings(test.rule)})
		if err != nil {
			t.Fatal(err)
		}
		s := &store{core: minio.Core{Client: client}}
		s.Bucket, s.Prefix = "bucket", "shop/"
		if err := s.Advise(t.Context()); (err == nil) != (test.want == "") ||
			err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.rule, err, test.want)
		}
	}
}

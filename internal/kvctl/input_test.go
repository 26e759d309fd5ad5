//go:build heavy

package kvctl

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// These tests give kvctl its input as people type it, and as their editors save it.

func TestSlotsWithThousandsAreRefused(t *testing.T) {
	d := newDesk(t)
	for line, says := range map[string]string{
		"assign n1 0-16,383":      `write 0-16383, or "0-16, 383"`,
		"release n1 8,192-16,383": `write 8192-16383, or "8, 192-16, 383"`,
		"split 0-8,191 n2":        "write 0-8191,",
		"assign n1 20,1,000":      "write 20,1000,",
		"assign n1 0-16,384":      "thousands",
	} {
		d.kvctl(line, 2, says)
	}
	for _, slots := range []string{"0,100", "17,383", "100,200", "1,20", "1,2000", "0-63,128-191"} {
		d.kvctl("assign n1 "+slots, 2, "no address")
	}
}

func TestOrdersCountTheirSlots(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 2, func(d *desk, _ *kvtest.Cluster) {
		d.kvctl("split 0-8191 n2 -dry-run", 0, "8,192 slots (0-8191)")
		d.kvctl("release n1 0-16,\t383 -yes", 0, "give up 18 slots (0-16, 383)")
		d.kvctl("assign n1 383 -yes", 0, "adds 1 slot (383)", "serves 1 slot (383)")
	})
}

// savedForms returns a text as editors and shells of Windows save it.
func savedForms(text string) [][]byte {
	text = "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	var little, big []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		little = binary.LittleEndian.AppendUint16(little, unit)
		big = binary.BigEndian.AppendUint16(big, unit)
	}
	return [][]byte{[]byte(text), little, big}
}

func TestTokenInAnyEncoding(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		for _, content := range savedForms(deskToken + "\n") {
			d.serve("n1", deskAdmin(c.Node(0)))
			d.kvctl("level -token-file "+d.file(content), 0)
			// A service may have trimmed the bytes of its file.
			for _, token := range []string{string(content), strings.TrimSpace(string(content))} {
				d.serve("n1", kvhttp.Admin(c.Node(0), kvhttp.AdminOptions{Token: token}))
				d.kvctl("level", 0)
			}
		}
	})
}

func TestSecretsAreNotEchoed(t *testing.T) {
	const key = "-----BEGIN\tPRIVATE\tKEY-----\nSECRET"
	d := newDesk(t)
	d.env["KVCTL_ADDR"] = "http://n1"
	for _, c := range []struct {
		line, says string
		status     int
	}{
		{"-token SECRET status", "KVCTL_TOKEN", 2},
		{"status --token=SECRET", "KVCTL_TOKEN", 2},
		{"-h -token SECRET", "KVCTL_TOKEN", 2},
		{"-password SECRET status", "after -password", 2},
		{"status -token-file SECRET", "name of a file", 1},
		{"status -cert " + d.file(nil) + " -key " + key, "name of a file", 1},
	} {
		if strings.Contains(d.kvctl(c.line, c.status, c.says), "SECRET") {
			t.Errorf("%q shows the secret", c.line)
		}
	}
}

func TestTimeWithoutAUnit(t *testing.T) {
	d := newDesk(t)
	d.kvctl("status -timeout 30", 2, "30s")
	d.kvctl("pause -patience 1.5", 2, "1.5s")
	d.kvctl("status -timeout 2min", 2, "such as 90s")
	d.kvctl("help pause", 0, "-patience TIME", "(30s)")
}

func TestJSONHidesNothing(t *testing.T) {
	const name = "a\u202e\u009b\u007f\U000e0041é"
	kvtest.Bubble(t, func(t *testing.T) {
		d := newDesk(t)
		d.serve("n1", statusOf(kvhttp.ClusterReport{Format: 1, By: name, Serving: true}, 0))
		var r kvhttp.ClusterReport
		text := d.kvctl("status -json", 0, `"a\u202e\u009b\u007f\udb40\udc41é"`)
		if d.must(json.Unmarshal([]byte(text), &r)); r.By != name {
			t.Errorf("got %q", r.By)
		}
	})
}

func TestBackupStaysInItsDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, _ *kvtest.Cluster) {
		d.kvctl("backup out", 0)
		d.must(os.Symlink("out", "latest"))
		for _, file := range d.glob("out/*", 2) {
			d.must(os.Rename(file, "outside"))
			d.must(os.Symlink(filepath.Join("..", "outside"), file))
			d.kvctl("verify out", 1, file, "link")
			d.kvctl("backup -since out next", 1, file)
			d.kvctl("restore -standalone -dir node out", 1, file)
			if filepath.Base(file) != backupset.ManifestName {
				d.kvctl("verify "+file, 0) // the operator has named it
			}
			d.must(os.Rename("outside", file))
		}
		d.kvctl("verify latest", 0)
	})
}

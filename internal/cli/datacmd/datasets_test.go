package datacmd

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestGather(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a/train.csv", "a/pictures/1.png", "a/.hidden/x", "a/.DS_Store", "b/train.csv", "empty/.x"} {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ paths, want, problem string }{
		{"a", "pictures/1.png train.csv", ""},
		{"a/", "pictures/1.png train.csv", ""},
		{"a/train.csv", "train.csv", ""},
		{"a/pictures b/train.csv", "pictures/1.png train.csv", ""},
		{"a/train.csv b/train.csv", "", "have the same name"},
		{"empty", "", "no files"},
		{"absent", "", "absent"},
	} {
		var paths []string
		for _, p := range strings.Fields(c.paths) {
			paths = append(paths, filepath.Join(dir, filepath.FromSlash(p)))
		}
		files, err := gather(t.Context(), paths, io.Discard)
		if c.problem != "" {
			if err == nil || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v, want %q", c.paths, err, c.problem)
			}
			continue
		}
		want := map[string]bool{}
		for _, name := range strings.Fields(c.want) {
			want[name] = true
		}
		got := map[string]bool{}
		for name := range files {
			got[name] = true
		}
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", c.paths, err, diff)
		}
	}
}

func TestGatherRefusesALinkToAFolder(t *testing.T) {
	dir := t.TempDir()
	tier.Symlink(t, t.TempDir(), filepath.Join(dir, "link"))
	if _, err := gather(t.Context(), []string{dir}, io.Discard); err == nil || !strings.Contains(err.Error(), "link is neither a regular file") {
		t.Error(err)
	}
}

func TestListData(t *testing.T) {
	all := []*pb.DataVersion{{Name: "clothes", Version: 2, Files: 1200, Bytes: 3 << 20, AddedBy: "sue", Jobs: []string{"a-1", "b-2"}}, {Name: "flats", Version: 1, Files: 1, Bytes: 7}}
	var out bytes.Buffer
	if err := listData(&out, all, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"clothes@2", "1,200", "3.0 MiB", "sue", "a-1 b-2", "flats@1"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
	out.Reset()
	var views []map[string]any
	if err := listData(&out, all, true); err != nil || json.Unmarshal(out.Bytes(), &views) != nil || len(views) != 2 || views[0]["version"] != 2.0 {
		t.Errorf("%v: %s", err, &out)
	}
}

package blobstore

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func listText(root string, paths ...string) string {
	sum := sha256.Sum256(nil)
	var files []string
	for _, p := range paths {
		files = append(files, fmt.Sprintf(`{"path":%q,"sha256":%q,"size":0}`, p, hex.EncodeToString(sum[:])))
	}
	return fmt.Sprintf(`{"root":%q,"files":[%s]}`, root, strings.Join(files, ","))
}

// Lists come from the network: no path in one may lead out of the folder of a job.
func TestLists(t *testing.T) {
	if _, err := decodeList([]byte(listText("/home/me", "/home/me/a.csv", "/mnt/b.csv"))); err != nil {
		t.Error(err)
	}
	for _, text := range []string{
		"", "{}", listText(""), listText("home"), listText("/.."), listText("/a", "b"), listText("/a", "/../b"), listText("/a", "/a/../../b"), listText("/a", "/"),
		listText("/a", "/a//b"), listText("/a", "/a/"), listText("/a", `/a\b`), listText("/a", "/a\x00"), listText("/a", "/b", "/a"), listText("/a", "/b", "/b"),
		listText("/a", "/"+strings.Repeat("x", maxPath)), strings.Replace(listText("/a", "/b"), `"size":0`, `"size":-1`, 1), strings.Replace(listText("/a", "/b"), "e3b0", "../e", 1),
	} {
		if l, err := decodeList([]byte(text)); err == nil {
			t.Errorf("%.100s is accepted: %v", text, l)
		}
	}
}

func FuzzList(f *testing.F) {
	f.Add([]byte(listText("/home/me", "/home/me/a.csv", "/mnt/b.csv")))
	f.Add([]byte(listText("/", "/../b")))
	f.Fuzz(func(t *testing.T, text []byte) {
		l, err := decodeList(text)
		if err != nil {
			return
		}
		for _, e := range l.Files {
			if path := filepath.Join("/top", filepath.FromSlash(e.Path)); !strings.HasPrefix(filepath.ToSlash(path), "/top/") || !isHash(e.SHA256) {
				t.Errorf("%q leads to %s", e.Path, path)
			}
		}
	})
}

func TestBytes(t *testing.T) {
	for n, want := range map[int64]string{0: "0 bytes", 1023: "1023 bytes", 1536: "1.5 KiB", 200 << 20: "200 MiB", 5 << 40: "5.0 TiB"} {
		if got := Bytes(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

package pathscope

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestPrivateFiles(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"t.csv", "node2/t.csv", "node/sub/log", "tls.key", "ca-key.pem", "aws", "web-identity"} {
		write(t, at(name))
	}
	tier.Symlink(t, "node/sub", at("to-folder"))
	tier.Symlink(t, "node/sub/log", at("to-file"))
	tier.Symlink(t, "ca-key.pem", at("to-key"))
	tier.Symlink(t, "t.csv", at("to-data"))
	if err := os.Link(at("tls.key"), at("hard")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", at("aws"))
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", at("web-identity"))
	t.Chdir(dir)
	for _, roots := range [][]string{nil, {dir}} {
		s, err := ForNode(roots, "node", "tls.key", "")
		if err != nil {
			t.Fatal(err)
		}
		folder, done, err := s.Folder(dir)
		if err != nil {
			t.Fatal(err)
		}
		expect := func(want error, names ...string) {
			for _, name := range names {
				_, alone := s.Stat(s.Path(dir, name))
				if _, inFolder := fs.Stat(folder, name); !errors.Is(alone, want) || !errors.Is(inFolder, want) {
					t.Errorf("roots %v, %s: %v, and in a folder %v; want %v", roots, name, alone, inFolder, want)
				}
			}
		}
		expect(nil, "t.csv", "node2/t.csv", "to-data")
		expect(fs.ErrNotExist, "absent")
		expect(ErrOutside, "node", "node/sub/log", "node/absent", "tls.key", "ca-key.pem", "aws", "web-identity", "to-folder/log", "to-folder/absent", "to-file", "to-key", "hard")
		if err := done(); err != nil {
			t.Error(err)
		}
	}
}

func TestDataDirOfAnotherNode(t *testing.T) {
	dir := t.TempDir()
	s, err := ForNode(nil)
	for _, sub := range []string{"files", "parts", "trees"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, "sent", sub), 0o700))
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Open(filepath.Join(dir, "raft.db")); !errors.Is(err, ErrOutside) {
		t.Errorf("got %v, want ErrOutside", err)
	}
}

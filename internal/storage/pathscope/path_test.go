package pathscope

import (
	"path/filepath"
	"testing"
)

func TestUploadPath(t *testing.T) {
	for _, c := range [][3]string{
		{`C:\me`, `data\t.csv`, "/C/me/data/t.csv"},
		{"/C/me", `..\t.csv`, "/C/t.csv"},
		{"/C/me", `d:\t.csv`, "/d/t.csv"},
		{"/C/me", "D:/t.csv", "/D/t.csv"},
		{"/C/me", `\\?\D:\t.csv`, "/D/t.csv"},
		{"/C/me", `\\host\share\t.csv`, "/host/share/t.csv"},
		{"/C/me", "/data/t.csv", "/data/t.csv"},
		{"/me", `..\..\..\t.csv`, "/t.csv"},
		{"/me", "a:b.csv", "/me/a:b.csv"},
	} {
		if got := Below("top").Path(c[0], c[1]); got != filepath.Join("top", c[2]) {
			t.Errorf("%s in %s is %s, want top%s", c[1], c[0], got, c[2])
		}
	}
}

func TestBackslashInLocalPath(t *testing.T) {
	dir := t.TempDir()
	var all *Scope
	for _, name := range []string{"data/t.csv", `data\t.csv`} {
		want := filepath.Join(dir, name)
		write(t, want)
		if got := all.Path(dir, `data\t.csv`); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

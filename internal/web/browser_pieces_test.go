//go:build browser

package web

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
)

func TestBrowserPiecesGrowAgainAfterALostConnection(t *testing.T) {
	store, content := &memoryFiles{}, randomBytes(2<<20)
	b, _ := openForm(t, "a.csv", store)
	b.run(`{
		const send = XMLHttpRequest.prototype.send;
		window.pieces = [];
		XMLHttpRequest.prototype.send = function (form) {
			if (pieces.push([...form.values()][0].size) > 3) send.call(this, form);
			else setTimeout(() => this.onloadend());
		};
		true;
	}`)
	b.choose("files", "a.csv", map[string][]byte{"a.csv": content})
	b.submit("Submitted: a")

	grown, err := browser.Evaluate[bool](b.Page, `Math.max(...pieces.slice(3)) >= 4 * pieces[3]`)
	if err != nil || !grown || !store.has(content) {
		t.Errorf("the pieces have grown: %v; error %v", grown, err)
	}
}

func TestBrowserCountsTheImagesOfArchives(t *testing.T) {
	b, _ := openForm(t, "", &memoryFiles{})
	var plain, packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	archive := tar.NewWriter(io.MultiWriter(&plain, compressor))
	for i, name := range []string{"./cat/1.JPG", "2.cls", "cat/._1.jpg", ".thumbnails/1.jpg", "größe.png"} {
		b.check(archive.WriteHeader(&tar.Header{Name: name, Size: int64(i * 30_001)}))
		_, err := archive.Write(randomBytes(i * 30_001))
		b.check(err)
	}
	b.check(errors.Join(archive.Close(), compressor.Close()))

	for _, c := range []struct {
		name    string
		content []byte
		want    int
	}{{"a.tar", plain.Bytes(), 2}, {"a.tgz", packed.Bytes(), 2}, {"cut.tar", plain.Bytes()[:700], 1}, {"wrong.tgz", plain.Bytes(), 0}} {
		file := fmt.Sprintf(`new File([Uint8Array.from(atob(%q), (c) => c.charCodeAt(0))], %q)`, base64.StdEncoding.EncodeToString(c.content), c.name)
		got, err := browser.Evaluate[int](b.Page, `import('/archives.js').then((m) => m.countImages(`+file+`, new AbortController().signal))`)
		if err != nil || got != c.want {
			t.Errorf("%s: %d images, error %v; want %d", c.name, got, err, c.want)
		}
	}
}

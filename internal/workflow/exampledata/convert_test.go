package exampledata

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"math/rand/v2"
	"testing"
)

// archive returns a .tar.gz file. Its regular files are empty.
func archive(t testing.TB, headers []tar.Header) []byte {
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	w := tar.NewWriter(zipped)
	for _, h := range headers {
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(w.Close(), zipped.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestRepackKeepsOnlyRegularFilesOfItsFolders(t *testing.T) {
	want, err := pack(map[string][]byte{"test/a/1.jpg": nil, "test/b/2.jpg": nil})
	if err != nil {
		t.Fatal(err)
	}
	headers := []tar.Header{
		{Name: "r/test/a/1.jpg"}, {Name: "r/test/b/2.jpg"}, {Name: "r/train/a/3.jpg"}, {Name: "r/test/../../outside"},
		{Name: "r/test/link", Typeflag: tar.TypeSymlink, Linkname: ".."}, {Name: "r/test/a/", Typeflag: tar.TypeDir},
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20 { // neither order nor metadata count
		random.Shuffle(len(headers), func(i, j int) { headers[i], headers[j] = headers[j], headers[i] })
		headers[0].Mode = random.Int64N(0o777)
		if got, err := repack("test")([][]byte{archive(t, headers)}); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%v: another result for %+v", err, headers)
		}
	}
}

// The checksums in the catalog rest on these results.
func TestConversions(t *testing.T) {
	const questions = "text,category\nq1,a\nq2,b\n q3,a\nq4,b\nq5,a\nq6,a\nq7,c\n"
	const queries, commands = "list\nlist all\nlist\nremove\nshow\n\n", "ls\nls -a\nls .\nrm a && b\nls\n\n"
	for _, c := range []struct {
		convert func([][]byte) ([]byte, error)
		a, b    string
		want    string
	}{
		{questionPairs(1), questions, "", "question,similar,intent\nq5,q6,a\nq4,q2,b\n"},
		{commandQueries(0, 3, true), queries, commands, `{"query":"list all","pos":["ls -a"],"neg":["ls"]}
{"query":"list","pos":["ls"],"neg":["ls -a"]}
{"query":"remove","pos":["rm a && b"],"neg":[]}
`},
		{withCRLF, "a\nb\n", "", "a\r\nb\r\n"},
	} {
		if got, err := c.convert([][]byte{[]byte(c.a), []byte(c.b)}); err != nil || string(got) != c.want {
			t.Errorf("%v, got\n%s\nwant\n%s", err, got, c.want)
		}
	}
}

// Downloads are converted before they are verified, so any bytes must give a result or an error.
func FuzzConversions(f *testing.F) {
	f.Add([]byte("text,category\nq1,a\nq2,a\n"), []byte("ls\nls -a\n"))
	f.Add(archive(f, []tar.Header{{Name: "r/test/a"}}), []byte{})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		for _, convert := range []func([][]byte) ([]byte, error){repack("test"), checkpointWeights, questionPairs(1), commandQueries(0, 2, true)} {
			if got, err := convert([][]byte{a, b}); err == nil && len(got) == 0 {
				t.Error("neither a result nor an error")
			}
		}
	})
}

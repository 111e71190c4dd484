package cli

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

const servedPhoto = "../models/pretrained/testdata/photo.png"

// served runs the command serve until the test ends, and returns its URL.
func served(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	out, in := io.Pipe()
	root := Program{}.root()
	root.SetOut(in)
	root.SetErr(io.Discard)
	ended := make(chan error, 1)
	go func() {
		ended <- execute(ctx, root, append([]string{"serve", "--listen", "127.0.0.1:0", "--threads", "1"}, args...))
		in.Close()
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal("serve has ended early")
	}
	_, url, _ := strings.Cut(strings.TrimSpace(line), " at ")
	return url
}

func contentOf(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

type servedPredictions struct {
	Predictions []map[string]any
	Error       string
}

func postRecords(t *testing.T, url string, body []byte) (p servedPredictions) {
	t.Helper()
	response, err := http.Post(url, "", bytes.NewReader(body))
	if err == nil {
		err = errors.Join(json.NewDecoder(response.Body).Decode(&p), response.Body.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// tableModel writes the initial model of a job for a table with 60 rows and many types of columns.
func tableModel(t *testing.T, job string) string {
	dir, text := t.TempDir(), "day,x,y,kind,tags\n"
	for i := range 60 {
		text += fmt.Sprintf("%s,%d.5,%d,%s,%s\n", time.Date(2024, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly), i%7, i*i%11, []string{"a", "b", "c"}[i%3], []string{"p|q", "q"}[i%2])
	}
	write(t, filepath.Join(dir, "t.csv"), text)
	write(t, filepath.Join(dir, "job.yaml"), "name: t\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\nlanes: 1\n"+job)
	return begin(t, filepath.Join(dir, "job.yaml"))
}

func TestServeAnswersAsPredict(t *testing.T) {
	table := func(job string) string { return tableModel(t, job) }
	const columns = "columns: {day: date, kind: category, tags: list}"
	rows, csv := "[", "day,x,y,kind,tags\n"
	for i := range 300 { // more than one batch
		day := time.Date(2025, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
		rows += fmt.Sprintf(`{"day": %q, "x": 0.%d, "y": %d, "kind": "b", "tags": ["q"]},`, day, i, i%9)
		csv += fmt.Sprintf("%s,0.%d,%d,a,p\n", day, i, i%9)
	}
	tables := []string{strings.TrimSuffix(rows, ",") + "]", csv}
	for name, c := range map[string]struct {
		model  string
		top    string
		bodies []string
	}{
		"classes":     {table("data: {format: csv, train: t.csv, target: kind, " + columns + "}\nmodel: [{dense: 3}]\nloss: cross_entropy"), "all", tables},
		"multi-label": {table("data: {format: csv, train: t.csv, target: tags, " + columns + "}\nmodel: [{dense: 2}]\nloss: binary_cross_entropy"), "", tables},
		"anomalies":   {table(anomalyJob), "", tables},
		"series": {table("data: {format: series, train: t.csv, target: y, time: day, window: 4, columns: {kind: category, tags: ignore}}\n" +
			"model: [flatten, {dense: 1}]\nloss: mse"), "", tables},
		"quantiles": {table("data: {format: csv, train: t.csv, target: y, " + columns + "}\nmodel: [dense]\nloss: {quantile: [0.1, 0.9]}"), "", tables},
		"means":     {table("data: {format: csv, train: t.csv, target: y, " + columns + "}\nmodel: [dense]\nloss: {quantile: {quantiles: [0.1, 0.9], mean: true}}"), "", tables},
		"forecast": {table("data: {format: series, train: t.csv, target: y, time: day, window: 4, horizon: [1, 3], scaling: window, columns: {kind: category, tags: ignore}}\n" +
			"model: [flatten, dense]\nloss: {quantile: {quantiles: [0.1, 0.5, 0.9], mean: true}}"), "", tables},
		"missing values": {"../../pkg/model/testdata/flats.safetensors", "", []string{`[{"area": "50", "city": " Bern", "age": null}]`, "area;city;age\n50,5;Chur;\n"}},
		"text":           {hubtest.Folder(t, "bert"), "2", []string{`[{"text": "w5 w6"}, {"text": "w7"}]`, "text\nw8 w9 w10\n"}},
		"image":          {"../models/pretrained/testdata/timm-resnet", "2", []string{string(contentOf(t, servedPhoto))}},
	} {
		t.Run(name, func(t *testing.T) {
			url, flags := served(t, c.model)+"/predict", []string{}
			if c.top != "" {
				url, flags = url+"?top="+c.top, []string{"--top", c.top}
			}
			for _, body := range c.bodies {
				records, out := filepath.Join(t.TempDir(), "records"), filepath.Join(t.TempDir(), "out.json")
				write(t, records, body)
				var want []map[string]any
				if _, err := typed(t, append([]string{"predict", c.model, "--records", records, "--out", out}, flags...)...); err != nil {
					t.Fatal(err)
				}
				if err := json.Unmarshal(contentOf(t, out), &want); err != nil || len(want) == 0 {
					t.Fatal(want, err)
				}
				delete(want[0], "file")
				got := postRecords(t, url, []byte(body))
				if diff := cmp.Diff(want, got.Predictions); diff != "" || got.Error != "" {
					t.Errorf("%.30q: %s (-predict +serve)\n%.2000s", body, got.Error, diff)
				}
			}
		})
	}
}

// An image column takes the image itself, never the path of a file.
func TestServeReadsNoFiles(t *testing.T) {
	dir, photo := t.TempDir(), contentOf(t, servedPhoto)
	file := filepath.Join(dir, "a.png")
	write(t, file, string(photo))
	write(t, filepath.Join(dir, "t.csv"), "photo,y\na.png,1\na.png,2\n")
	write(t, filepath.Join(dir, "job.yaml"), "name: t\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\nloss: mse\nmodel: [flatten, {dense: 1}]\n"+
		"data: {format: csv, train: t.csv, target: y, columns: {photo: image}, inputs: {photo: [photo]}, image: {size: 4}}\n")
	url := served(t, begin(t, filepath.Join(dir, "job.yaml"))) + "/predict"
	for _, body := range []string{fmt.Sprintf(`[{"photo": %q}]`, file), "photo\n" + file + "\n"} {
		if got := postRecords(t, url, []byte(body)); !strings.Contains(got.Error, "is a path") {
			t.Errorf("%s: %+v", body, got)
		}
	}
	inline := postRecords(t, url, fmt.Appendf(nil, `[{"photo": "data:image/png;base64,%s"}]`, base64.StdEncoding.EncodeToString(photo)))
	if diff := cmp.Diff(inline, postRecords(t, url, photo)); diff != "" || inline.Error != "" {
		t.Errorf("%s (-data URL +file)\n%s", inline.Error, diff)
	}
}

func TestServeWithTLSAndToken(t *testing.T) {
	dir, _, path := untrained(t)
	token, files := strings.Repeat("t", 16), secure.Files(dir, "server")
	if err := errors.Join(secure.GenerateCA(dir, time.Now()), secure.Issue(dir, "server", []string{"127.0.0.1"}, time.Now())); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "token"), token+"\n")
	url := served(t, path, "--https-cert", files.Cert, "--https-key", files.Key, "--token-file", filepath.Join(dir, "token"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(contentOf(t, files.CA))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	for given, want := range map[string]int{token: 200, "": 401} {
		request, _ := http.NewRequest("GET", url+"/v1/models/m", nil)
		request.Header.Set("Authorization", "Bearer "+given)
		response, err := transport.RoundTrip(request)
		if err != nil || response.Body.Close() != nil || response.StatusCode != want {
			t.Errorf("token %q: %v, %v", given, response, err)
		}
	}
}

// The flags are checked before the model is opened, so none of these listens.
func TestServeRefusesFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"--listen :0":                "needs a token or TLS",
		"--listen 8080":              "host:port",
		"--https-key key.pem":        "must be given together",
		"--token-file serve_test.go": "no spaces",
		"--max-queue 0":              "at least 1",
		"--name a/b":                 "--name",
	} {
		_, err := typed(t, append([]string{"serve", "none.safetensors"}, strings.Fields(flags)...)...)
		if !usererr.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", flags, err)
		}
	}
}

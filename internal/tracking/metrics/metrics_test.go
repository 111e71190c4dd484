package metrics

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// With certificates, only those who have one can scrape, and they see when it expires.
func TestServeWithTLS(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	if err := secure.GenerateCA(dir, now); err != nil {
		t.Fatal(err)
	}
	if err := secure.Issue(dir, "w1", nil, now); err != nil {
		t.Fatal(err)
	}
	files := secure.Files(dir, "w1")
	server, err := secure.ServerTLS(files, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	h, err := Handler(files, []Family{{Name: "a_total", Help: "h", Read: One(Seldom(func() int64 { calls++; return 7 }))}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- Serve(ctx, l, server, nil, h) }()
	client, err := secure.ClientTLS(files)
	if err != nil {
		t.Fatal(err)
	}
	conf := client()
	conf.ServerName = "w1"
	known := &http.Transport{TLSClientConfig: conf.Clone(), ForceAttemptHTTP2: true}
	defer known.CloseIdleConnections()
	var text []byte
	for range 2 {
		answer, err := (&http.Client{Transport: known}).Get("https://" + l.Addr().String() + Path)
		if err != nil {
			t.Fatal(err)
		}
		text, err = io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"# TYPE a_total counter\na_total 7\n", "\nlockstep_certificate_expiry_timestamp_seconds 1.", "\nlockstep_build_info{"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
	if calls != 1 {
		t.Errorf("measured %d times in a moment", calls)
	}
	foreign, err := http.NewRequest(http.MethodGet, "https://"+l.Addr().String()+Path, nil)
	if err != nil {
		t.Fatal(err)
	}
	foreign.Host = "somewhere.example" // a site that points its name to this address
	if answer, err := (&http.Client{Transport: known}).Do(foreign); err != nil || answer.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("a foreign name got %v, %v", answer, err)
	} else {
		answer.Body.Close()
	}
	conf.Certificates = nil
	if answer, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: conf}}).Get("https://" + l.Addr().String() + Path); err == nil {
		answer.Body.Close()
		t.Error("an answer without a certificate")
	}
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
}

package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/retry"
)

// errFolder refuses the page that a web server shows for a folder.
var errFolder = errors.New("this is a folder, whose files a web server does not list for programs: name each of them, or pack them into a .tar file")

// web is the server of http and https addresses. Requests go through the proxy of the
// environment, if there is one.
type web struct{}

// find implements server. Web servers have no lists of files, so there is always one.
func (web) find(ctx context.Context, address string) ([]object, error) {
	var o object
	err := persist(ctx, func() (err error) {
		o, err = stat(ctx, address)
		return err
	})
	return []object{o}, err
}

// stat returns the size and time of a file.
func stat(ctx context.Context, address string) (object, error) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	o := object{address: address, size: -1}
	answer, err := request(ctx, http.MethodHead, address, nil)
	if err == nil && answer.StatusCode != http.StatusOK && !retry.Transient(answer.StatusCode) { // a presigned URL allows only GET
		answer.Body.Close()
		answer, err = request(ctx, http.MethodGet, address, http.Header{"Range": {"bytes=0-0"}})
	}
	if err != nil {
		return o, err
	}
	answer.Body.Close()
	switch answer.StatusCode {
	case http.StatusOK:
		o.size = answer.ContentLength
	case http.StatusPartialContent:
		_, _ = fmt.Sscanf(answer.Header.Get("Content-Range"), "bytes 0-0/%d", &o.size) // the size may be unknown
	case http.StatusRequestedRangeNotSatisfiable: // the file is empty
		return o, nil
	default:
		return o, statusError(answer)
	}
	o.changed, _ = http.ParseTime(answer.Header.Get("Last-Modified")) // without it, the file is copied each time
	if strings.HasPrefix(answer.Header.Get("Content-Type"), "text/html") {
		return o, page(address, answer.Request.URL)
	}
	return o, nil
}

// statusError returns the error of an unsuccessful response.
func statusError(answer *http.Response) error {
	err := fmt.Errorf("the server answers %s", answer.Status)
	switch code := answer.StatusCode; {
	case code == http.StatusNotFound, code == http.StatusGone:
		return ErrAbsent
	case retry.Transient(code):
		return transient{err, retry.After(answer.Header.Get("Retry-After"))}
	case code == http.StatusForbidden && answer.Request.URL.RawQuery != "":
		return fmt.Errorf("%w; if the URL is presigned, check that it is complete and has not expired", err)
	}
	return err
}

// page returns an error if a web server answers an address with the page at another one, or with one
// for a folder.
func page(address string, from *url.URL) error {
	asked, err := url.Parse(address)
	switch {
	case err != nil:
		return err
	case strings.TrimSuffix(from.Path, "/") != strings.TrimSuffix(asked.Path, "/"):
		return fmt.Errorf("the server answers with the web page %s: does it need a login?", pathscope.RedactURL(from.String()))
	case strings.HasSuffix(from.Path, "/"):
		return errFolder
	}
	return nil
}

// open implements server.
func (web) open(ctx context.Context, o object, from int64) (io.ReadCloser, int64, error) {
	head := http.Header{}
	if from > 0 {
		head.Set("Range", fmt.Sprintf("bytes=%d-", from))
		head.Set("If-Range", o.changed.UTC().Format(http.TimeFormat))
	}
	answer, err := request(ctx, http.MethodGet, o.address, head)
	if err != nil {
		return nil, 0, err
	}
	switch answer.StatusCode {
	case http.StatusOK:
		return answer.Body, 0, nil
	case http.StatusPartialContent:
		return answer.Body, from, nil
	}
	answer.Body.Close()
	return nil, 0, statusError(answer)
}

func request(ctx context.Context, method, address string, head http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return nil, withoutURL(err)
	}
	if head != nil {
		r.Header = head
	}
	// The file as it is stored: its length must be that of the copy.
	r.Header.Set("Accept-Encoding", "identity")
	if r.URL.RawQuery != "" { // by default, the target of a redirect gets the query in this header
		r.Header.Set("Referer", pathscope.RedactURL(address))
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, transportError(err)
	}
	return answer, nil
}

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

// errFolder is the error for a URL that returns the HTML index page of a directory.
var errFolder = errors.New("this URL is a folder, and lockstep cannot list a folder on a web server: give the URL of each file, or pack them into a .tar file")

// web implements the server interface for http:// and https:// URLs. Requests use the proxy from the environment, if
// one is set.
type web struct{}

// find implements server. HTTP has no standard way to list a directory, so the result is always a single file.
func (web) find(ctx context.Context, address string) ([]object, error) {
	var o object
	err := withRetries(ctx, func() (err error) {
		o, err = stat(ctx, address)
		return err
	})
	return []object{o}, err
}

// stat requests the size and modification time of the file at a URL.
func stat(ctx context.Context, address string) (object, error) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	o := object{address: address, size: -1}
	answer, err := request(ctx, http.MethodHead, address, nil)
	// Fall back to a one-byte GET, because a presigned URL does not allow HEAD.
	if err == nil && answer.StatusCode != http.StatusOK && !retry.Transient(answer.StatusCode) {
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
		// Ignore the error: the server may not report the total size.
		_, _ = fmt.Sscanf(answer.Header.Get("Content-Range"), "bytes 0-0/%d", &o.size)
	case http.StatusRequestedRangeNotSatisfiable: // Even the first byte is out of range, so the file is empty.
		return o, nil
	default:
		return o, statusError(answer)
	}
	// Ignore the error: without a modification time, the file is downloaded every time.
	o.changed, _ = http.ParseTime(answer.Header.Get("Last-Modified"))
	if strings.HasPrefix(answer.Header.Get("Content-Type"), "text/html") {
		return o, checkHTMLResponse(address, answer.Request.URL)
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

// checkHTMLResponse checks an HTML response, given the requested URL and the final URL after redirects. It returns an
// error if the request was redirected to another path, such as a login page, or if the response is a directory index.
func checkHTMLResponse(address string, from *url.URL) error {
	asked, err := url.Parse(address)
	switch {
	case err != nil:
		return err
	case strings.TrimSuffix(from.Path, "/") != strings.TrimSuffix(asked.Path, "/"):
		return fmt.Errorf("the server answers with the web page %s instead of the file; check whether the URL needs a login", pathscope.RedactURL(from.String()))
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
	// Disable compression, so that the reported length matches that of the local copy.
	r.Header.Set("Accept-Encoding", "identity")
	// Set the Referer explicitly. By default, a redirect would leak the query to its target through this header.
	if r.URL.RawQuery != "" {
		r.Header.Set("Referer", pathscope.RedactURL(address))
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, transportError(err)
	}
	return answer, nil
}

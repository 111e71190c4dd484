package hub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/retry"
)

var (
	// errNoFile means that the hub has no file of that name.
	errNoFile = errors.New("the hub has no such file")
	// errPlain404 is a 404 that does not say what is missing. The file may exist.
	errPlain404 = errors.New("404 Not Found")
	// errNoRevision means that the hub knows the model, but not the revision. Do not use the cache instead.
	errNoRevision = fmt.Errorf("%w: the model has no such branch, tag or commit; check the revision after the @", ErrNotFound)
)

// metadata is what a HEAD request tells about a file.
type metadata struct {
	commit, checksum string
	size             int64 // -1 if unknown
}

// head asks for the metadata of a file. With errNoFile it still returns the commit, if the hub gives it.
func (c *Client) head(ctx context.Context, fallback bool, repo, revision, name string) (meta metadata, err error) {
	err = c.retry(ctx, fallback, func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, c.cfg.MetadataTimeout)
		defer cancel()
		resp, err := c.request(ctx, http.MethodHead, c.fileURL(repo, revision, name), 0)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		meta = parseMetadata(resp)
		if meta.commit != "" && meta.commit != revision && hashPattern.MatchString(revision) {
			return false, fmt.Errorf("%w: %s answered with the commit %s instead; check HF_ENDPOINT", ErrNotFound, c.endpoint.Host, meta.commit)
		}
		if resp.StatusCode >= 400 {
			return false, c.statusError(resp, repo)
		}
		if meta.commit == "" || !hashPattern.MatchString(meta.checksum) {
			return false, fmt.Errorf("%w: %s answered without a commit and a checksum; check HF_ENDPOINT and your proxy", ErrUnavailable, c.endpoint.Host)
		}
		return false, nil
	})
	return meta, err
}

func parseMetadata(resp *http.Response) metadata {
	etag := cmp.Or(resp.Header.Get("X-Linked-Etag"), resp.Header.Get("Etag"))
	meta := metadata{checksum: strings.Trim(strings.TrimPrefix(etag, "W/"), `"`), size: -1}
	if commit := resp.Header.Get("X-Repo-Commit"); hashPattern.MatchString(commit) {
		meta.commit = commit
	}
	if size, err := strconv.ParseInt(resp.Header.Get("X-Linked-Size"), 10, 64); err == nil && size >= 0 {
		meta.size = size
	} else if resp.StatusCode == http.StatusOK {
		meta.size = resp.ContentLength
	}
	return meta
}

func (c *Client) fileURL(repo, revision, name string) string {
	return c.cfg.Endpoint + "/" + repo + "/resolve/" + url.PathEscape(revision) + "/" + (&url.URL{Path: name}).EscapedPath()
}

// request sends one request for the bytes from offset on.
func (c *Client) request(ctx context.Context, method, target string, offset int64) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, target, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "lockstep")
	req.Header.Set("Accept-Encoding", "identity") // sizes and ranges must be those of the file
	if c.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.cfg.Token)
	}
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	resp, err := (&http.Client{Transport: c.cfg.Transport, CheckRedirect: c.checkRedirect}).Do(req)
	if e, ok := errors.AsType[*url.Error](err); ok { // its URL may be a signed one
		return nil, fmt.Errorf("%w: %s: %v", ErrUnavailable, c.endpoint.Host, e.Err)
	}
	return resp, err
}

// checkRedirect keeps the token on the hub: net/http alone would pass it to subdomains and other
// ports. A HEAD request stops at the redirect that has the metadata.
func (c *Client) checkRedirect(req *http.Request, via []*http.Request) error {
	onHub, header := req.URL.Scheme == c.endpoint.Scheme && req.URL.Host == c.endpoint.Host, req.Response.Header
	switch {
	case len(via) >= 10:
		return errors.New("too many redirects")
	case req.Method == http.MethodHead && (header.Get("X-Linked-Etag") != "" || !onHub && header.Get("X-Repo-Commit") != ""):
		return http.ErrUseLastResponse
	case !onHub:
		req.Header.Del("Authorization")
	}
	return nil
}

// statusError explains an error response.
func (c *Client) statusError(resp *http.Response, repo string) error {
	status, code := resp.StatusCode, resp.Header.Get("X-Error-Code")
	remedy := "set HF_TOKEN to a token that has access"
	if c.cfg.Token != "" {
		remedy = "check that your token (HF_TOKEN) is valid and has access"
	}
	switch {
	case code == "GatedRepo":
		return fmt.Errorf("%w: the model is gated; accept its terms at %s/%s, and %s", ErrAccess, c.endpoint.Redacted(), repo, remedy)
	case code == "RevisionNotFound":
		return errNoRevision
	case code == "EntryNotFound":
		return errNoFile
	case code == "RepoNotFound":
		return fmt.Errorf("%w: the model does not exist or is private; check the name, or %s", ErrNotFound, remedy)
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return fmt.Errorf("%w (%s): the model is private or does not exist; check the name, or %s", ErrAccess, resp.Status, remedy)
	case status == http.StatusNotFound:
		return fmt.Errorf("%w: %s answered %w", ErrUnavailable, resp.Request.URL.Host, errPlain404)
	case retry.Transient(status):
		return withRateLimit(fmt.Errorf("%w: %s answered %s", ErrUnavailable, resp.Request.URL.Host, resp.Status), resp)
	}
	return fmt.Errorf("%s answered %s", resp.Request.URL.Host, resp.Status)
}

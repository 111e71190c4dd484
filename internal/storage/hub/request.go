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
	// errPlain404 is a 404 response without the hub's error code, so it is unclear what is missing. The file may still
	// exist.
	errPlain404 = errors.New("404 Not Found")
	// errNoRevision means that the model exists on the hub, but the revision does not. Do not fall back to the cache.
	errNoRevision = fmt.Errorf("%w: the model has no such branch, tag or commit; check the revision after the @", ErrNotFound)
)

// metadata is the information about a file that a HEAD request returns.
type metadata struct {
	commit, checksum string
	size             int64 // size is in bytes, or -1 if unknown.
}

// head requests a file's metadata from the hub. If fallback is true, the caller can use the cache instead, so head
// gives up after fewer retries. If the file does not exist (errNoFile), the result still includes the commit, provided
// that the hub reported it.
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
			return false, fmt.Errorf("%w: %s answered with the commit %s instead of the requested one; check HF_ENDPOINT", ErrNotFound, c.endpoint.Host, meta.commit)
		}
		if resp.StatusCode >= 400 {
			return false, c.statusError(resp, repo)
		}
		if meta.commit == "" || !hashPattern.MatchString(meta.checksum) {
			return false, fmt.Errorf("%w: the response from %s lacks the commit or the checksum that a Hugging Face hub sends; check "+
				"HF_ENDPOINT and your proxy", ErrUnavailable, c.endpoint.Host)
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

// request sends an HTTP request for a file's bytes from offset onward. The hub rejects an expired token even for a
// public model, so request then retries without the token. If that is refused too, it returns the first response, which
// explains what is wrong with the token.
func (c *Client) request(ctx context.Context, method, target string, offset int64) (*http.Response, error) {
	first, err := c.send(ctx, method, target, offset, c.cfg.Token)
	if err != nil || c.cfg.Token == "" || first.StatusCode != http.StatusUnauthorized {
		return first, err
	}
	first.Body.Close() // The body is not needed, because the explanation is in the headers.

	second, err := c.send(ctx, method, target, offset, "")
	if err != nil {
		return nil, err
	}
	if denied(second) || second.Header.Get("X-Error-Code") == "RepoNotFound" {
		second.Body.Close()
		return first, nil
	}

	c.rejection.Do(func() {
		c.cfg.Notice(fmt.Sprintf("%s rejects your token%s, so only public models can be downloaded; %s", c.endpoint.Host, c.explanation(first), c.tokenRemedy()))
	})
	return second, nil
}

func denied(resp *http.Response) bool {
	return resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
}

// send sends one request.
func (c *Client) send(ctx context.Context, method, target string, offset int64, token string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, target, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "lockstep")
	// Disable compression, so that sizes and ranges refer to the file's actual bytes.
	req.Header.Set("Accept-Encoding", "identity")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	resp, err := (&http.Client{Transport: c.cfg.Transport, CheckRedirect: c.checkRedirect}).Do(req)
	if e, ok := errors.AsType[*url.Error](err); ok { // Leave the URL out of the error, because it may contain a signature.
		return nil, fmt.Errorf("%w: %s: %v", ErrUnavailable, c.endpoint.Host, e.Err)
	}
	return resp, err
}

// checkRedirect removes the access token from redirects that leave the hub. By default, net/http would pass the token
// on to subdomains and other ports. checkRedirect also stops a HEAD request at the redirect that carries the file's
// metadata.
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

// statusError converts an HTTP error response to an error with advice for the user.
func (c *Client) statusError(resp *http.Response, repo string) error {
	status, code := resp.StatusCode, resp.Header.Get("X-Error-Code")
	detail, remedy := c.explanation(resp), c.tokenRemedy()
	switch {
	case code == "GatedRepo":
		return fmt.Errorf("%w: the model is gated%s; accept its terms at %s/%s, and %s", ErrAccess, detail, c.endpoint.Redacted(), repo, remedy)
	case code == "RevisionNotFound":
		return errNoRevision
	case code == "EntryNotFound":
		return errNoFile
	case code == "RepoNotFound":
		return fmt.Errorf("%w: the model does not exist or is private%s; check the name, or %s", ErrNotFound, detail, remedy)
	case status == http.StatusUnauthorized && c.cfg.Token != "":
		return fmt.Errorf("%w: your token is rejected%s. The model cannot be read without a valid token, "+
			"because it is gated, private or does not exist; %s", ErrAccess, detail, remedy)
	case denied(resp):
		return fmt.Errorf("%w (%s): the model is private or does not exist%s; check the name, or %s", ErrAccess, resp.Status, detail, remedy)
	case status == http.StatusNotFound:
		return fmt.Errorf("%w: %s answered %w", ErrUnavailable, resp.Request.URL.Host, errPlain404)
	case retry.Transient(status):
		return withRateLimit(fmt.Errorf("%w: %s answered %s%s", ErrUnavailable, resp.Request.URL.Host, resp.Status, detail), resp)
	}
	return fmt.Errorf("%s answered %s%s", resp.Request.URL.Host, resp.Status, detail)
}

// explanation quotes the hub's own message in parentheses, or returns "".
func (c *Client) explanation(resp *http.Response) string {
	message := resp.Header.Get("X-Error-Message")
	if message == "" {
		return ""
	}
	if c.cfg.Token != "" {
		message = strings.ReplaceAll(message, c.cfg.Token, "…")
	}
	return fmt.Sprintf(" (the hub says %.400q)", message)
}

// tokenRemedy returns advice on how to get access to a model, depending on where the token came from.
func (c *Client) tokenRemedy() string {
	switch {
	case c.cfg.Anonymous:
		return "upload the model's files with the job, because the cluster downloads only public models"
	case c.cfg.Token == "":
		return "run `hf auth login`, or set HF_TOKEN to a token that has access"
	case c.cfg.FromLogin:
		return "run `hf auth login` again, with an account that has access"
	}
	return "check that your token (HF_TOKEN) is valid and has access"
}

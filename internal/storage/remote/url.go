package remote

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Is reports whether a path is an http://, https:// or s3:// URL.
func Is(name string) bool {
	scheme, _, ok := strings.Cut(name, "://")
	return ok && (scheme == "https" || scheme == "http" || scheme == "s3")
}

func isS3(address string) bool { return strings.HasPrefix(address, "s3://") }

// Join appends a file name to the path of a URL, and preserves the URL's query.
func Join(address, name string) string {
	name = strings.TrimPrefix(filepath.ToSlash(name), "/")
	if !isS3(address) {
		name = (&url.URL{Path: name}).EscapedPath()
		if i := strings.IndexAny(address, "?#"); i >= 0 {
			address, name = address[:i], name+address[i:]
		}
	}
	return strings.TrimSuffix(address, "/") + "/" + name
}

// errorAt prefixes an error with a URL, from which any credentials are removed.
func errorAt(address string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", pathscope.RedactURL(address), err)
}

// withoutURL unwraps a *url.Error, because its message includes the URL's query, which may contain credentials.
func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

// Place returns the local path to which a URL is downloaded. The path becomes part of the job, so it never contains
// credentials.
func (c *Copies) Place(address string) (_ string, err error) {
	u := &url.URL{Scheme: "s3"}
	if isS3(address) { // Do not parse an s3:// URL, because S3 keys may contain any character without escaping.
		u.Host, u.Path = split(address)
	} else if u, err = url.Parse(address); err != nil {
		return "", errorAt(address, withoutURL(err))
	}
	name := strings.ReplaceAll(u.Host, ":", "_") + queryTag(u.RawQuery) + path.Clean("/"+u.Path)
	// JSON and model files are recognized by their extension, so their local copy needs one. All other formats are
	// recognized by their content.
	const byName = filekind.AnyJSON | filekind.Model
	if !filekind.Holds(name, byName) && filekind.Holds(u.RawQuery, byName) {
		name += filekind.Extension(u.RawQuery) // Take the extension from the query, as in download?file=model.onnx.
	}
	if !Is(address) || strings.Trim(u.Host, ".") == "" || !filepath.IsLocal(filepath.FromSlash(name)) || strings.ContainsAny(name, "\\\x00") {
		return "", errorAt(address, errors.New("this URL cannot be downloaded, because its host and path do not form a valid file name"))
	}
	return filepath.Join(c.Dir, u.Scheme, filepath.FromSlash(name)), nil
}

// queryTag returns a short hash of a URL's query, so that URLs that differ only in their query get separate local
// copies. It ignores the signature parameters of S3 and Google Cloud Storage, so that a re-signed URL maps to the same
// copy.
func queryTag(query string) string {
	params := slices.DeleteFunc(strings.Split(query, "&"), func(p string) bool {
		p = strings.ToLower(p)
		return p == "" || strings.HasPrefix(p, "x-amz-") || strings.HasPrefix(p, "x-goog-")
	})
	if len(params) == 0 {
		return ""
	}
	return fmt.Sprintf("+%.8x", sha256.Sum256([]byte(strings.Join(params, "&"))))
}

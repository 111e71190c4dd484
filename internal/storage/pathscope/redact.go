package pathscope

import (
	"regexp"
	"strings"
)

var (
	urlForm = regexp.MustCompile(`(?i)(https?|s3)://[^\s"]+`)
	// userinfoForm matches the credentials in a URL. It treats s3:// separately, because an S3 secret key may contain
	// slashes.
	userinfoForm = regexp.MustCompile(`(?i)^(?:(https?://)[^/?#]*|(s3://)[^/]*:[^@]*)@`)
)

// RedactURL removes the parts of a URL that may hold credentials: user, password, query and
// fragment. In the key of an s3:// URL, "?" and "#" are ordinary characters.
func RedactURL(url string) string {
	url = userinfoForm.ReplaceAllString(url, "$1$2")
	if i := strings.IndexAny(url, "?#"); i >= 0 && !strings.HasPrefix(url, "s3://") {
		return url[:i]
	}
	return url
}

// Redact applies RedactURL to every URL in YAML text.
func Redact(text string) string {
	return urlForm.ReplaceAllStringFunc(text, func(match string) string {
		url := strings.TrimRight(match, "',]}")
		return RedactURL(url) + match[len(url):]
	})
}

// RedactAll returns a copy of settings, each "path=value", with Redact applied.
func RedactAll(settings []string) (redacted []string) {
	for _, s := range settings {
		redacted = append(redacted, Redact(s))
	}
	return redacted
}

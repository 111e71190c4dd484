package hub

import (
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestRejectedToken(t *testing.T) {
	const reason = "Invalid credentials in Authorization header"
	home := t.TempDir()
	check(t, replaceFile(filepath.Join(home, "token"), []byte("stale-secret")))

	for _, c := range []struct{ variable, remedy, other string }{{"", "hf auth login", "HF_TOKEN"}, {"stale-secret", "HF_TOKEN", "hf auth login"}} {
		m := newMock(t)
		m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get("Authorization") == "" {
				return false
			}
			w.Header().Set("X-Error-Message", reason+": "+r.Header.Get("Authorization"))
			w.WriteHeader(http.StatusUnauthorized)
			return true
		}
		var messages []string
		cfg := ConfigFromEnv(func(name string) string { return map[string]string{"HF_HOME": home, "HF_TOKEN": c.variable}[name] })
		cfg.Notice = func(text string) { messages = append(messages, text) }
		client := m.client(t, cfg)

		check(t, m.fetch(t.Context(), client, Ref{Repo: "a/b"}, weights))
		if len(messages) != 1 {
			t.Errorf("notices: %q", messages)
		}
		for _, repo := range []string{"a/private", "a/gated", "a/typo"} {
			_, err := client.Resolve(t.Context(), Ref{Repo: repo})
			if !errors.Is(err, ErrAccess) {
				t.Fatalf("%s: %v", repo, err)
			}
			messages = append(messages, err.Error())
		}

		for _, text := range messages {
			if !strings.Contains(text, reason) || !strings.Contains(text, c.remedy) || strings.Contains(text, c.other) || strings.Contains(text, "secret") {
				t.Errorf("want the reason and %s: %s", c.remedy, text)
			}
		}
	}
}

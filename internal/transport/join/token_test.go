package join

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func randomToken(r *rand.Rand) Token {
	part := func(n int) string {
		b := make([]byte, n)
		for i := range b {
			b[i] = "abcdefghijklmnopqrstuvwxyz234567"[r.IntN(32)]
		}
		return string(b)
	}
	return Token{Worker: r.IntN(2) == 0, ID: part(idLength), Authority: part(secretLength), secret: part(secretLength)}
}

// A token survives printing and parsing. A damaged one is refused or another token, and no error quotes it.
func TestTokenProperties(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		token := randomToken(r)
		text := token.Text()
		if got, err := ParseToken(" " + text + "\r\n"); err != nil || got != token {
			t.Fatalf("%s: %v, %v", text, got, err)
		}
		i := r.IntN(len(text))
		for _, damaged := range []string{text[:i], text[:i] + text[i+1:], text[:i] + "x" + text[i:], text + "_" + text} {
			if _, err := ParseToken(damaged); err == nil || strings.Contains(err.Error(), token.secret[:8]) {
				t.Fatalf("%s: %v", damaged, err)
			}
		}
		changed := text[:i] + string(rune(r.IntN(128))) + text[i+1:]
		if got, err := ParseToken(changed); err == nil && changed != text && got == token {
			t.Fatalf("%s and %s are the same token", changed, text)
		}
		for _, shown := range []string{fmt.Sprintf("%v %s %+v %#v %q %d", token, token, token, token, &token, token), Redact("open " + text + ": failed")} {
			if strings.Contains(shown, token.secret[:8]) {
				t.Fatalf("%q has the secret", shown)
			}
		}
	}
}

func FuzzParseToken(f *testing.F) {
	text := randomToken(rand.New(rand.NewPCG(1, 2))).Text()
	for _, seed := range []string{"", "lks_", "lks_user____", text, text[:40], text + "\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(text)
		if err == nil && (token.Text() != strings.TrimSpace(text) || strings.Contains(Redact(text), token.secret)) {
			t.Errorf("%q is parsed as %q, and redacted as %q", text, token.Text(), Redact(text))
		}
		if name := CleanName(text); len(name) > MaxName || CleanName(name) != name {
			t.Errorf("%q gives the name %q", text, name)
		}
	})
}

func TestReadToken(t *testing.T) {
	token, dir := NewToken(true), t.TempDir()
	token.Authority = token.secret
	path := filepath.Join(dir, "token")
	if err := os.WriteFile(path, []byte(token.Text()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{token.Text(), path, `"` + token.Text() + `"`, " '" + token.Text() + "'\n", "“" + token.Text() + "”", "‘" + token.Text() + "’"} {
		if got, err := ReadToken(value); err != nil || got != token {
			t.Errorf("%v, %v", got, err)
		}
	}
	for _, value := range []string{token.Text()[1:], dir, ""} {
		if _, err := ReadToken(value); err == nil || !strings.Contains(err.Error(), "path of a file") || strings.Contains(err.Error(), token.secret) {
			t.Errorf("%q: %v", value, err)
		}
	}
}

func TestWorkerNameOfAnyHost(t *testing.T) {
	for host, want := range map[string]string{
		"gpu_1.lan": "gpu_1.lan", "büro-pc": "buro-pc", "Anna's PC": "Anna-s-PC", "b\xfcro": "b-ro", "(none)": "none-",
		strings.Repeat("x", 300): strings.Repeat("x", MaxName), "工作站": "worker", "": "worker", "lks_1": "worker",
	} {
		if got := WorkerName(host); got != want || !ValidName(got) {
			t.Errorf("WorkerName(%q) = %q, want %q", host, got, want)
		}
	}
}

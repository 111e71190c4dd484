//go:build browser

package serve

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestBrowserTriesModels(t *testing.T) {
	program := tier.Browser(t)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute) // only ends a test that fails
	defer cancel()
	page, err := browser.Open(ctx, program)
	must(t, err)
	defer func() {
		for _, e := range page.Close() {
			if !strings.Contains(e, "status of 422") && !strings.Contains(e, "status of 401") {
				t.Errorf("the console shows %s", e)
			}
		}
	}()
	visit := func(s *Server) {
		server := httptest.NewServer(s)
		t.Cleanup(server.Close)
		must(t, page.Navigate(server.URL))
	}
	submit := func(fields ...string) {
		for i := 0; i < len(fields); i += 2 {
			input := fmt.Sprintf("document.querySelector('[name=%s]')", fields[i])
			must(t, page.Wait(input))
			must(t, page.Run(fmt.Sprintf("%s.value = %q", input, fields[i+1])))
		}
		must(t, page.Wait("!document.querySelector('button.main').disabled"))
		must(t, page.Run("document.querySelector('button.main').click()"))
	}
	shows := func(selector, text string) {
		t.Helper()
		must(t, page.Wait(fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text)))
	}

	visit(start(t, fruit, func(c *Config) { c.Token = "secret" }))
	submit("token", "wrong")
	shows(".error", "token")
	submit("token", "secret")
	submit("weight", "<b>heavy</b>", "width", "4")
	shows(".error", `column "weight": "<b>heavy</b>"`)
	submit("weight", "50")
	shows("#result tr", "plum")

	images := start(t, resnet)
	best := decoded[struct {
		Predictions []struct {
			Classes []struct{ Probability float64 }
		}
	}](t, send(images, "/predict?top=1", read(t, photo))).Predictions[0].Classes[0]
	visit(images)
	must(t, page.Wait("document.querySelector('[type=file]')"))
	must(t, page.Run(fmt.Sprintf(`{
		const chosen = new DataTransfer(), input = document.querySelector('[type=file]');
		chosen.items.add(new File([Uint8Array.from(atob(%q), (c) => c.charCodeAt(0))], 'photo.png', { type: 'image/png' }));
		input.files = chosen.files;
		input.dispatchEvent(new Event('change'));
	}`, base64.StdEncoding.EncodeToString([]byte(read(t, photo))))))
	must(t, page.Wait("document.querySelector('form img').naturalWidth"))
	submit()
	shows("#result tr", fmt.Sprintf("%.1f %%", 100*best.Probability))

	chat := start(t, chatModel(t))
	want, err := chat.current.Generate("ab", 6, model.Choice{})
	must(t, err)
	visit(chat)
	submit("prompt", "ab", "temperature", "0", "max_tokens", "6")
	shows(".assistant", want)
	submit("prompt", "cd")
	shows(".user:nth-of-type(3)", "cd")

	visit(start(t, proverb))
	submit("prompt", "many hands", "temperature", "0", "max_tokens", "16")
	shows("#result", "many hands make light work")
}

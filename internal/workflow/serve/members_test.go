package serve

import (
	"net/http"
	"strings"
	"testing"
)

func TestAMemberOfAnObjectCanBeKept(t *testing.T) {
	w := send(start(t, embeddingModel(t)), "/predict?keep=from.id", `{"text": "w4", "from": {"id": "a7"}}`)
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"from.id":"a7"`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

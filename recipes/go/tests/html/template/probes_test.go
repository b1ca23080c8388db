// Model-labelled probes for backports of html/template.

package template_test

import (
	"html/template"
	"strings"
	"testing"
)

func rendered(text, value string) (string, error) {
	var out strings.Builder
	err := template.Must(template.New("").Parse(text)).Execute(&out, value)
	return out.String(), err
}

// Each branch and each called template counts the braces of a JavaScript template literal by itself.
func TestCVE_2026_32289(t *testing.T) {
	if _, err := rendered("<script>`${ {{if .}} { {{end}} } {{.}} }`</script>", "x"); err == nil {
		t.Error("branches with different depths were accepted")
	}
	for _, text := range []string{
		"<script>`${ 1 } {{.}}`</script>",
		"<script>`${ {{if .}} { {{else}} { {{end}} } } {{.}}`</script>",
		"{{define `close`}} }{{end}}<script>`${ { {{template `close`}} }`; `${ ; { { {{template `close`}} } } {{.}}`</script>",
	} {
		if got, err := rendered(text, "${run()}"); err != nil || !strings.Contains(got, `\u0024\u007brun()`) {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
}

// A script whose type is blank is JavaScript.
func TestCVE_2026_39826(t *testing.T) {
	for kind, want := range map[string]string{"": `"run()"`, " ": `"run()"`, "\t\n": `"run()"`, "module": `"run()"`, "text/plain": "run()"} {
		start := `<script type="` + kind + `">`
		if got, err := rendered(start+"{{.}}</script>", "run()"); err != nil || got != start+want+"</script>" {
			t.Errorf("%q: got %s, %v", kind, got, err)
		}
	}
}

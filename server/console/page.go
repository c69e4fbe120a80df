package console

import (
	"embed"
	"net/http"

	"kvstore/docs"
)

//go:embed page
var page embed.FS

// policy lets the page load only its own files, and forbids frames around it. Trusted types without
// a policy make the browser reject any attempt to parse a string as markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// HandlePage registers the page at /, with its files and the guides.
func HandlePage(mux *http.ServeMux) {
	serve := func(pattern string, files embed.FS, prefix string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", policy)
			http.ServeFileFS(w, r, files, prefix+r.PathValue("file"))
		})
	}
	serve("GET /{$}", page, "page/index.html")
	serve("GET /console/{file}", page, "page/")
	serve("GET /console/guides/{file}", docs.Guides, "")
}

package link

import "net/http"

// introduce names a pulling link, so that its remote can list it among its edges. A push is named by its Sender. This
// is a header, because release 0.3.0 refuses a query with a field that it does not know.
func (d *remoteEnd) introduce(request *http.Request) {
	if d.puller != "" {
		request.Header.Set("Ayder-Link", d.puller)
	}
}

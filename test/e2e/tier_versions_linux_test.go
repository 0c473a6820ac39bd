package e2e

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const withVersions = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

// askS3 sends a request about the bucket as its administrator.
func askS3(t *testing.T, method, endpoint, query, body string) string {
	t.Helper()
	url := endpoint + "/" + proc.S3Bucket + "?" + query
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	testkit.Must(t, err)
	sum := md5.Sum([]byte(body))
	r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	response, err := http.DefaultClient.Do(signer.SignV4(*r, proc.S3Key, proc.S3Secret, "", "us-east-1"))
	testkit.Must(t, err)
	defer func() { testkit.Must(t, response.Body.Close()) }()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode/100 != 2 {
		t.Fatalf("%s %s: %s %s %v", method, url, response.Status, answer, err)
	}
	return string(answer)
}

func tierToS3(t *testing.T, endpoint string) tieredWords {
	o := proc.Options{Env: proc.S3Env(endpoint), Args: []string{"--tier-to", "s3://" + proc.S3Bucket + "/history"}}
	w := tieredWords{repairTest: repairTest{onServer(t, proc.Run(t, o))}}
	w.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	w.must("PUT", "/broker/topics/t/tier", `{"local_bytes":1}`)
	return w
}

func (s tierStatus) allEvicted() bool { return s.caughtUp() && s.LocalBytes == 0 }

func TestAnErasureLeavesNoOldVersionInRealS3(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.OnEachS3(t, func(t *testing.T, endpoint string) {
		askS3(t, "PUT", endpoint, "versioning=", withVersions)
		w := tierToS3(t, endpoint)
		for _, words := range []string{"a b", "c d", "e f"} {
			w.put(words)
			w.await(tierStatus.allEvicted)
		}
		erase := func(wantVersions int) {
			t.Helper()
			r, err := testkit.Ask(w.server.Addr, "POST", "/admin/erase", nil)
			var answer struct{ Complete bool }
			if err != nil || json.Unmarshal(r.Body, &answer) != nil || !answer.Complete {
				t.Fatalf("%s %v", &r, err)
			}
			if all := askS3(t, "GET", endpoint, "versions=", ""); strings.Count(all, ".parquet</Key>") != wantVersions {
				t.Fatalf("want %d versions of files: %s", wantVersions, all)
			}
		}
		w.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":3}`)
		erase(2)
		r, err := testkit.Ask(w.server.Addr, "POST", "/broker/sql", []byte("SELECT count(*) AS n FROM t"))
		if err != nil || !strings.Contains(string(r.Body), `"n":3`) {
			t.Errorf("%s %v", &r, err)
		}
		w.must("DELETE", "/broker/topics/t", "")
		erase(0)
	})
}

// SeaweedFS announces no rule.
func TestAnExpiryRuleOfRealS3HoldsEviction(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	endpoint := proc.MinIO.Run(t)
	setRule := func(action string) {
		askS3(t, "PUT", endpoint, "lifecycle=", "<LifecycleConfiguration><Rule><ID>clean up</ID>"+
			"<Status>Enabled</Status><Filter><Prefix></Prefix></Filter>"+action+"</Rule></LifecycleConfiguration>")
	}
	askS3(t, "PUT", endpoint, "versioning=", withVersions)
	setRule("<Expiration><Days>30</Days></Expiration>")
	w := tierToS3(t, endpoint)
	w.put("a b")
	s := w.await(func(s tierStatus) bool { return strings.Contains(s.EvictionHeld, `"clean up"`) })
	if s.LocalBytes == 0 {
		t.Fatalf("%+v", s)
	}
	setRule("<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration>")
	w.await(tierStatus.allEvicted)
}

#!/bin/sh
# Usage, in an empty directory: generate_go.sh DOCUMENT URL TOKEN
set -eu
mvn -q -B dependency:copy -Dartifact=org.openapitools:openapi-generator-cli:7.27.0 -DoutputDirectory=.
java -XX:TieredStopAtLevel=1 -Dlog.level=error -jar openapi-generator-cli-*.jar generate -g go -i "$1" \
	--global-property apiTests=false,apiDocs=false,modelDocs=false
printf '\377\000' >value
echo 7 >lines
mkdir use
cat >use/main.go <<'GO'
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"

	ayder "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func must[T any](v T, _ *http.Response, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func open(name string) *os.File {
	f, err := os.Open(name)
	return must(f, nil, err)
}

func main() {
	config := ayder.NewConfiguration()
	config.Servers[0].URL = os.Args[1]
	api := ayder.NewAPIClient(config).MessagesAPI
	ctx := context.WithValue(context.Background(), ayder.ContextAccessToken, os.Args[2])
	must(api.Produce(ctx, "t").Partition(0).TsMs(1700000000000).Body(open("value")).Execute())
	must(api.ProduceLines(ctx, "t").Partition(0).Body(open("lines")).Execute())
	got := must(api.ConsumePartition(ctx, "t", "g", 0).Execute()).Messages
	fmt.Println(got[0].GetValueB64(), got[0].GetTsMs(), got[1].GetValue())
}
GO
go run -mod=mod ./use "$2" "$3"

#!/bin/sh
# Usage, in an empty directory: generate_java.sh DOCUMENT URL TOKEN
set -eu
document=$1
mvn -q -B dependency:copy -Dartifact=org.openapitools:openapi-generator-cli:7.27.0 -DoutputDirectory=.

# build DIRECTORY OPTION... generates a client and compiles it.
build() {
	java -XX:TieredStopAtLevel=1 -Dlog.level=error -jar openapi-generator-cli-*.jar generate -g java -i "$document" \
		--global-property apiTests=false,modelTests=false,apiDocs=false,modelDocs=false -o "$@"
	[ -d jars ] || mvn -q -B -f "$1" dependency:copy-dependencies -DoutputDirectory="$PWD/jars"
	find "$1/src/main" -name '*.java' -exec javac -J-XX:TieredStopAtLevel=1 -nowarn -cp 'jars/*' -d "$1/classes" {} +
}
build defaults
build client -p useSingleRequestParameter=true # as in the guide

printf '\377\000' >value
echo 7 >lines
cat >Use.java <<'JAVA'
import java.io.File;
import org.openapitools.client.ApiClient;
import org.openapitools.client.api.MessagesApi;
import org.openapitools.client.model.CommitRequest;

class Use {
  public static void main(String[] args) throws Exception {
    var client = new ApiClient().setBasePath(args[0]);
    client.setBearerToken(args[1]);
    var api = new MessagesApi(client);
    api.produce("t").partition(0L).tsMs(1700000000000L).body(new File("value")).execute();
    api.produceLines("t", new File("lines")).partition(0L).execute();
    var first = api.consumePartition("t", "g", 0L).offset("0").execute().getMessages().get(0);
    api.commit(new CommitRequest().topic("t").group("g").partition(0L).offset(1L)).execute();
    var next = api.consumePartition("t", "g", 0L).execute().getMessages().get(0);
    System.out.println(first.getValueB64() + " " + first.getTsMs() + " " + next.getValue());
    System.exit(0);
  }
}
JAVA
java -cp 'client/classes:jars/*' Use.java "$2" "$3"

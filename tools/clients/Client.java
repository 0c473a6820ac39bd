import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;

/** The Java client of run.py. */
public class Client {
    public static void main(String[] args) throws Exception {
        var client = HttpClient.newHttpClient();
        for (var line : new String(System.in.readAllBytes()).split("\n")) {
            var words = line.split(" ");
            var post = words[0].equals("POST");
            var file = Path.of(words[2]);
            var request = HttpRequest.newBuilder(URI.create(words[1]))
                .header("Authorization", "Bearer " + System.getenv("AYDER_TOKEN"));
            if (post) request.POST(BodyPublishers.ofFile(file));
            var answer = client.send(request.build(), BodyHandlers.ofString());
            if (answer.statusCode() != 200) throw new Exception(answer + " " + answer.body());
            if (!post) Files.writeString(file, answer.body());
        }
    }
}

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.TreeMap;

/** Posts large bodies with Java's default client, which offers h2c, and prints how often it got each response. */
public class EarlyResponses {
  public static void main(String[] args) {
    var client = HttpClient.newHttpClient();
    var body = HttpRequest.BodyPublishers.ofByteArray(new byte[4_000_000]);
    var outcomes = new TreeMap<String, Integer>();
    for (var url : args)
      for (int at = 0; at < 80; at++) {
        var request = HttpRequest.newBuilder(URI.create(url)).timeout(Duration.ofSeconds(10)).POST(body).build();
        String outcome;
        try {
          var response = client.send(request, HttpResponse.BodyHandlers.ofString());
          outcome = response.statusCode() + " " + response.body();
        } catch (Exception error) {
          outcome = error.toString();
        }
        outcomes.merge(outcome, 1, Integer::sum);
      }
    System.out.println(outcomes);
  }
}

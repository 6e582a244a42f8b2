package messenger;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import meerkat.api.ChatApi;
import okhttp3.HttpUrl;
import okhttp3.Interceptor;
import okhttp3.OkHttpClient;
import okhttp3.Response;
import retrofit2.Retrofit;
import retrofit2.converter.jackson.JacksonConverterFactory;

/** The generated client, with a token that it renews and servers that it tries in turn. */
public final class Connection {
    /** Asks your backend for a new login token. */
    public interface Tokens {
        String fetch() throws IOException;
    }

    final ObjectMapper json = JsonMapper.builder()
            .addModule(new JavaTimeModule())
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
            .defaultPropertyInclusion(JsonInclude.Value.ALL_NON_NULL)
            .build();
    // The server writes every 30 seconds, so a longer silence means that the connection is dead.
    final OkHttpClient http = new OkHttpClient.Builder()
            .readTimeout(Duration.ofSeconds(45))
            .addInterceptor(this::withServer)
            .addInterceptor(this::withToken)
            .build();
    public final ChatApi api;

    private final List<HttpUrl> servers;
    private final AtomicInteger current = new AtomicInteger();
    private final Tokens tokens;
    private String token;

    /** Behind a load balancer, one address is enough. */
    public Connection(List<String> servers, Tokens tokens) {
        this.servers = servers.stream().map(HttpUrl::get).toList();
        this.tokens = tokens;
        api = new Retrofit.Builder()
                .baseUrl(this.servers.getFirst().resolve("/api/v1/"))
                .client(http)
                .addConverterFactory(JacksonConverterFactory.create(json))
                .build()
                .create(ChatApi.class);
    }

    private Response withServer(Interceptor.Chain chain) throws IOException {
        int index = current.get();
        var server = servers.get(index);
        var url = chain.request().url().newBuilder().host(server.host()).port(server.port()).build();
        boolean works = false;
        try {
            var response = chain.proceed(chain.request().newBuilder().url(url).build());
            works = response.code() < 500;
            return response;
        } finally {
            if (!works) {
                current.compareAndSet(index, (index + 1) % servers.size());
            }
        }
    }

    private Response withToken(Interceptor.Chain chain) throws IOException {
        var used = tokenOtherThan(null);
        var response = proceed(chain, used);
        if (response.code() != 401) {
            return response;
        }
        response.close();
        return proceed(chain, tokenOtherThan(used));
    }

    private static Response proceed(Interceptor.Chain chain, String token) throws IOException {
        return chain.proceed(chain.request().newBuilder().header("Authorization", "Bearer " + token).build());
    }

    private synchronized String tokenOtherThan(String refused) throws IOException {
        if (token == null || token.equals(refused)) {
            token = tokens.fetch();
        }
        return token;
    }
}

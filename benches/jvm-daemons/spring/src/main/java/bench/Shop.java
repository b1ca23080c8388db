package bench;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.annotation.JsonNaming;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpSession;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** A small web application with JSON endpoints. */
@SpringBootApplication
@RestController
public class Shop {
  record Item(String name, List<Integer> sizes) {}

  @JsonNaming(PropertyNamingStrategies.SnakeCaseStrategy.class)
  record Buyer(String name, @JsonIgnore String staffRole) {}

  static class Coupon {
    public String code;
    public int discount;
  }

  static class Order {
    public Buyer buyer;
    public InetSocketAddress printer;

    @JsonIgnoreProperties("discount")
    @JsonFormat(with = JsonFormat.Feature.ACCEPT_CASE_INSENSITIVE_PROPERTIES)
    public Coupon coupon;
  }

  record Receipt(String role, int discount, boolean resolved) {}

  public static void main(String[] arguments) {
    SpringApplication.run(Shop.class, arguments);
  }

  @GetMapping({"/items/{name}", "/private/{name}"})
  Item item(@PathVariable String name) {
    return new Item(name, List.of(1, 2));
  }

  @PostMapping("/items")
  Item add(@RequestBody Item item) {
    return item;
  }

  @PostMapping("/orders")
  Receipt order(@RequestBody Order order) {
    return new Receipt(order.buyer.staffRole(), order.coupon.discount, !order.printer.isUnresolved());
  }

  @PostMapping("/uploads")
  int upload(HttpServletRequest request) throws IOException, ServletException {
    return request.getParts().size();
  }

  @GetMapping("/basket")
  String basket(HttpSession session) {
    return session.getId();
  }
}
